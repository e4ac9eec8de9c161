package journal

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

const (
	maxRuns    = 8192 // How many runs a registrar remembers.
	maxKeepers = 8    // How many nodes that keep runs an answer names.
)

// pastRuns holds the last state that a registrar received of each run. The zero value is empty.
type pastRuns struct {
	mu  sync.Mutex // Guards all.
	all map[identity.UUID]Run
}

// put stores r, unless the run is already known to have ended or another node has reported its id. When the
// table exceeds maxRuns, put evicts an eighth of it.
func (p *pastRuns) put(r Run) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, ok := p.all[r.ID]; ok && (old.IsOver() || old.Node.UUID != r.Node.UUID) {
		return
	}
	if p.all == nil {
		p.all = make(map[identity.UUID]Run)
	}
	// Only a current answer of the node can show these two.
	r.Kept, r.Attached = false, 0
	p.all[r.ID] = r
	if len(p.all) <= maxRuns {
		return
	}
	rank := map[bool]int{true: -1} // Runs that are over are forgotten first.
	all := slices.SortedFunc(maps.Values(p.all), func(a, b Run) int {
		return cmp.Or(rank[a.IsOver()]-rank[b.IsOver()], bytes.Compare(a.ID[:], b.ID[:]))
	})
	for _, old := range all[:maxRuns/8] {
		delete(p.all, old.ID)
	}
}

// find returns the runs that q selects.
func (p *pastRuns) find(q *RunQuery) (found []Run) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.all {
		if q.Selects(&r) {
			found = append(found, r)
		}
	}
	return found
}

// A RunIndex finds the runs of all nodes. It asks the nodes for every query, so it needs no [History] to
// survive a restart. From events it also knows the runs of nodes that are gone.
type RunIndex struct {
	Collector *Collector
	// Nodes returns the nodes that may be alive, and why some may be missing, or "".
	Nodes func() (alive []identity.NodeID, uncertainty string)
}

// Serve answers nodes until stop is called.
func (x *RunIndex) Serve() (stop func(), err error) {
	bus := x.Collector.cfg.Bus
	return hedge.Serve(bus, x.Collector.subjects.runs(), locateSearches, func(data []byte) []byte {
		var q RunQuery
		if decoder.Unmarshal(data, &q) != nil {
			return nil
		}
		for page := x.page(q); ; {
			if data := must.Get(encoder.Marshal(page)); len(data) <= oversize.Page || !page.halve() {
				return data
			}
		}
	})
}

// Find returns the runs that q selects.
func (x *RunIndex) Find(q RunQuery) RunList {
	all, _ := q.List(func(q RunQuery) (RunList, error) { return x.page(q), nil })
	return all
}

// Output returns the end of the output of r.
func (x *RunIndex) Output(ctx context.Context, r Run) ([]byte, error) {
	ctx, stop := lag.WithTimeout(ctx, locateAll)
	defer stop()
	b, err := x.Collector.ask(ctx, r.Node.UUID, must.Get(encoder.Marshal(question{Output: r.ID})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v for the output of run %v: %w", r.Node, r.ID, err)
	}
	return b.Output, nil
}

// page returns the first runs that q selects.
func (x *RunIndex) page(q RunQuery) RunList {
	if q.Limit <= 0 {
		return RunList{}
	}
	c := x.Collector
	// Read the stored runs first, so that none of them is newer than its node's answer.
	past := c.runs.find(&q)
	nodes, uncertainty := x.Nodes()
	// A full id names one run, so only the node of that run needs to be asked.
	if len(past) == 1 && idtext.Digits(q.ID) == idtext.Digits(past[0].ID.String()) {
		nodes = slices.DeleteFunc(nodes, func(n identity.NodeID) bool { return n.UUID != past[0].Node.UUID })
	}
	answers, silent := askAll(c.cfg.Bus, c.subjects, nodes, question{Runs: &q}, len(nodes))
	for _, b := range answers {
		if b.Runs != nil {
			for _, r := range b.Runs.Runs {
				c.runs.put(r)
			}
		}
	}
	return q.merge(past, answers, silent, uncertainty)
}

// merge combines the nodes' answers and the stored runs into one page. A stored run that has not ended
// becomes unknown if its node may be alive but did not answer, and lost if its node is gone.
func (q *RunQuery) merge(past []Run, answers []*batch, silent []identity.NodeID, uncertainty string) RunList {
	all := make(map[identity.UUID]Run)
	for _, r := range past {
		if r.IsOver() {
			all[r.ID] = r
			continue
		}
		switch {
		case slices.ContainsFunc(answers, func(b *batch) bool { return b.Node.UUID == r.Node.UUID }):
			continue // The node's answer replaces the stored state.
		case uncertainty != "" || slices.Contains(silent, r.Node):
			r.State, r.Reason = RunUnknown, fmt.Sprintf("its node %v does not answer", r.Node)
		default:
			r.State, r.Reason = RunLost, fmt.Sprintf("its node %v has died or was cut off", r.Node)
		}
		all[r.ID] = r
	}
	var keepers []identity.NodeID
	// If a node truncated its answer, its runs older than end are missing, so the page must stop at end.
	var end identity.UUID
	for _, b := range answers {
		if b.Runs == nil {
			continue
		}
		keepers = append(keepers, b.Node)
		for _, r := range b.Runs.Runs {
			all[r.ID] = r
		}
		if n := len(b.Runs.Runs); b.Runs.More && n > 0 && isOlder(end, b.Runs.Runs[n-1].ID) {
			end = b.Runs.Runs[n-1].ID
		}
	}
	maps.DeleteFunc(all, func(id identity.UUID, _ Run) bool { return isOlder(id, end) })
	page := q.Page(slices.Collect(maps.Values(all)))
	page.More = page.More || end != identity.UUID{}
	page.Keepers, page.Doubt = keepers[:min(len(keepers), maxKeepers)], uncertainty
	if len(silent) > 0 {
		page.Doubt = fmt.Sprintf("node %v does not answer", silent[0])
		page.Silent = silent[0]
	}
	return page
}
