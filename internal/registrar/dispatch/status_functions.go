package dispatch

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

// This file adds the functions to a status. The stored notes of the names tell which functions are idle, so every
// dispatcher lists them, and the path of a run keeps no figure for it. Only the functions of entities must prove
// themselves in each term.

// Limit (cluster): Functions whose queued runs are counted apart: {}. The pools with the most functions count their rest
// as `_OTHER`.
const maxFunctions = 1000

// A functionCount counts the runs of one function.
type functionCount struct {
	order.Count
	name   string
	exists bool // An actor is known to have had it, so it is no typo.
}

// A functionList has the functions of one actor name.
type functionList struct {
	ranked []functionCount // Those that most deserve a row are first.
	unfit  *order.Count    // The runs of those whose names make no labels. Nil if there are none.
}

// addFunctions divides the runs of each queue of status by function. All names may have equally many rows, so
// typos for one name cannot displace the functions of others.
func (s *queueState) addFunctions(status *queue.Status, counts map[string]order.Counts) {
	lists := make([]functionList, len(status.Queues))
	known := s.pools.knownFunctions()
	for i := range lists {
		name := status.Queues[i].Actor
		lists[i] = listFunctions(counts[name], known[name])
	}
	each := sort.Search(maxFunctions, func(limit int) bool {
		// The limit is the highest possible if one more is too many. maxFunctions never denies a name its only row.
		return limit > 0 && countRows(lists, limit+1) > maxFunctions
	})
	for i := range lists {
		status.Queues[i].Functions = lists[i].rows(each)
	}
}

// noteSuccess remembers that an entity has the endpoint of r, if r has succeeded. Nothing less proves that, because a
// host takes runs for any endpoint. At the limit, it forgets the others.
func (pt *poolTable) noteSuccess(r *journal.Run) {
	if r.State != journal.RunOK || !lease.IsEntity(r.Actor.Name) {
		return
	}
	e := goEndpoint{actor: actorname.Queue(r.Actor.Name), name: r.Endpoint}
	if pt.ofEntities == nil || !pt.ofEntities[e] && len(pt.ofEntities) >= maxFunctions {
		pt.ofEntities = make(map[goEndpoint]bool)
	}
	pt.ofEntities[e] = true
}

// knownFunctions returns, by actor name, the functions that an actor is known to have had. Others may be any text of a
// client, so they are listed only while they have runs.
func (pt *poolTable) knownFunctions() map[string]map[string]bool {
	all := make(map[string]map[string]bool)
	note := func(actor, endpoint string) {
		if all[actor] == nil {
			all[actor] = make(map[string]bool)
		}
		all[actor][spread.Function(endpoint)] = true
	}
	for actor, n := range pt.names {
		for endpoint, exists := range n.Exists {
			if exists && !lease.IsEntity(actor) {
				note(actor, endpoint)
			}
		}
		for _, v := range n.Variants {
			for _, endpoint := range v.Endpoints {
				note(actor, endpoint)
			}
		}
	}
	for e := range pt.goActors {
		note(e.actor, e.name)
	}
	for e := range pt.ofEntities {
		note(e.actor, e.name)
	}
	return all
}

// listFunctions ranks the functions that have runs or are known: first those that exist, then those with the most runs.
func listFunctions(byEndpoint order.Counts, known map[string]bool) (l functionList) {
	byName := make(order.Counts, len(known))
	for name := range known {
		byName[name] = order.Count{}
	}
	for endpoint, c := range byEndpoint {
		byName.Add(spread.Function(endpoint), c)
	}
	for name, c := range byName {
		if name == outcomes.Label(name) && name != queue.OtherFunctions {
			l.ranked = append(l.ranked, functionCount{c, name, known[name]})
			continue
		}
		l.unfit = cmp.Or(l.unfit, new(order.Count))
		l.unfit.Add(c)
	}
	slices.SortFunc(l.ranked, func(a, b functionCount) int {
		switch {
		case a.exists == b.exists:
			return cmp.Or(cmp.Compare(b.Waiting+b.Working, a.Waiting+a.Working), cmp.Compare(a.name, b.name))
		case a.exists:
			return -1
		}
		return 1
	})
	return l
}

// named returns the functions that get their own rows if l may have limit rows, and whether a further row adds up the rest.
func (l *functionList) named(limit int) (named []functionCount, hasRest bool) {
	if l.unfit == nil && len(l.ranked) <= limit {
		return l.ranked, false
	}
	return l.ranked[:min(len(l.ranked), limit-1)], true
}

// countRows returns how many rows lists have if each may have limit.
func countRows(lists []functionList, limit int) (rows int) {
	for i := range lists {
		named, hasRest := lists[i].named(limit)
		rows += len(named)
		if hasRest {
			rows++
		}
	}
	return rows
}

// rows returns at most limit rows, by name. The rest comes last.
func (l *functionList) rows(limit int) (rows []queue.FunctionQueue) {
	named, hasRest := l.named(limit)
	for _, f := range named {
		rows = append(rows, describeFunction(f.name, f.Count))
	}
	slices.SortFunc(rows, func(a, b queue.FunctionQueue) int { return cmp.Compare(a.Function, b.Function) })
	if !hasRest {
		return rows
	}
	rest := *cmp.Or(l.unfit, new(order.Count))
	for _, f := range l.ranked[len(named):] {
		rest.Add(f.Count)
	}
	return append(rows, describeFunction(queue.OtherFunctions, rest))
}

func describeFunction(name string, c order.Count) queue.FunctionQueue {
	return queue.FunctionQueue{
		Function: name, Waiting: c.Waiting, Ready: c.Ready, Later: c.NotDue, Held: c.OnHold, Running: c.Working,
		Oldest: oldestOf(c), OldestReady: c.OldestReady,
	}
}

// oldestOf returns since when the oldest due run of c has waited, or zero if none is due.
func oldestOf(c order.Count) time.Time {
	if !c.HasDue() {
		return time.Time{}
	}
	return identity.Born(c.Oldest)
}
