package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

const (
	maxCallers     = 100 // Rows of a list. A last one has the sum of the others.
	callersAtOnce  = 64  // How many nodes are asked at a time.
	callersTimeout = 2 * time.Second
)

// A callerList says who has called the actors of one name.
type callerList struct {
	Callers []calls.Row `json:"callers"` // The most failures first.
	Nodes   int         `json:"nodes"`   // How many nodes have such an actor now.
	Doubt   string      `json:"doubt,omitempty"`
}

// nodeCounts is the answer of one node.
type nodeCounts struct {
	node   identity.NodeID
	counts *calls.Counts // nil if the answer has none.
	err    error
}

// listCallers answers with the callers of the actors that the parameter name names, or with those of their function.
func (d *Dashboard) listCallers(r *http.Request, _ user) (callerList, error) {
	name, function := r.URL.Query().Get("name"), r.URL.Query().Get("function")
	if err := identity.CheckName(name); err != nil {
		return callerList{}, badFilter("name: want the name of an actor: %v", err)
	}
	name = countedName(name)
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{}, name+"\n"+function), func(ctx context.Context) (callerList, error) {
		return mergeCallers(d.askCallers(ctx, name), function), nil
	})
}

// countedName returns the name under which nodes count the calls of an actor. A host stands for its entities.
func countedName(actor string) string {
	return cmp.Or(actorname.HostedQueue(actor), actorname.Queue(actor))
}

// askCallers asks each live node that has an actor with that counted name.
func (d *Dashboard) askCallers(ctx context.Context, name string) (answers []nodeCounts) {
	if d.cfg.Callers == nil {
		return nil
	}
	isListed := make(map[identity.NodeID]bool)
	actors := d.cfg.Look().Actors
	for i := range actors {
		a := actors[i].Actor
		if actors[i].State != discovery.StateEvicted && countedName(a.Name) == name && !isListed[a.Node] {
			isListed[a.Node] = true
			answers = append(answers, nodeCounts{node: a.Node})
		}
	}
	ctx, stop := context.WithTimeout(ctx, callersTimeout)
	defer stop()
	var asking sync.WaitGroup
	slots := make(chan struct{}, callersAtOnce)
	for i := range answers {
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			answers[i].counts, answers[i].err = d.cfg.Callers(ctx, answers[i].node.UUID, name)
		})
	}
	asking.Wait()
	return answers
}

// mergeCallers adds up the answers of nodes. If function is not empty, only its calls count.
func mergeCallers(answers []nodeCounts, function string) callerList {
	list := callerList{Callers: []calls.Row{}, Nodes: len(answers)}
	sums := make(map[[2]string]calls.Row)
	var doubts []string
	for _, a := range answers {
		if why := a.doubt(function); why != "" {
			doubts = append(doubts, "node "+a.node.Name+" "+why)
		}
		if a.counts == nil {
			continue
		}
		for _, r := range a.counts.Rows {
			r.Endpoint = strings.TrimSuffix(r.Endpoint, spread.ProgramSuffix)
			if function == "" || r.Endpoint == function {
				key := [2]string{r.Caller, r.Endpoint}
				r.Calls += sums[key].Calls
				r.Failed += sums[key].Failed
				sums[key] = r
			}
		}
	}
	others := sums[[2]string{}]
	delete(sums, [2]string{})
	for _, r := range sums {
		list.Callers = append(list.Callers, r)
	}
	slices.SortFunc(list.Callers, func(a, b calls.Row) int {
		return cmp.Or(cmp.Compare(b.Failed, a.Failed), cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Caller, b.Caller), cmp.Compare(a.Endpoint, b.Endpoint))
	})
	shown := min(len(list.Callers), maxCallers)
	for _, r := range list.Callers[shown:] {
		others.Calls += r.Calls
		others.Failed += r.Failed
	}
	list.Callers = list.Callers[:shown]
	if others.Calls > 0 {
		list.Callers = append(list.Callers, others)
	}
	const maxDoubts = 3
	if len(doubts) > maxDoubts {
		doubts = append(doubts[:maxDoubts], fmt.Sprintf("and %d more", len(doubts)-maxDoubts))
	}
	list.Doubt = strings.Join(doubts, "; ")
	return list
}

// doubt says why a may lack calls of function, or of any if that is empty. It returns "" if a is complete.
func (a nodeCounts) doubt(function string) string {
	isOthers := func(r calls.Row) bool { return r.Caller == "" }
	switch {
	case a.err != nil, a.counts == nil:
		return "does not answer"
	case a.counts.IsPartial, function != "" && slices.ContainsFunc(a.counts.Rows, isOthers):
		return "has more callers than it can count"
	}
	return ""
}
