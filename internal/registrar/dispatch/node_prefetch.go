package dispatch

import (
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// sparePerActor is how many runs a prefetch leaves in the queue for each other actor of the name. With a shorter
// backlog, most prefetched runs would be recalled.
const sparePerActor = 16

// A prefetchTable gives nodes runs for which they have no worker yet, and recalls these when they must not wait there.
// It stores nothing and repeats no recall, because a node returns such a run by itself after [queue.PrefetchTimeout].
type prefetchTable struct {
	round  *round
	order  *order.Machine
	health *order.Health
	pools  *poolTable
	offers *offerTable

	given map[order.Kind]map[identity.NodeID]time.Time // When each node last got runs of a kind.
}

func newPrefetchTable(rd *round, o *order.Machine, health *order.Health, pools *poolTable, offers *offerTable) *prefetchTable {
	return &prefetchTable{round: rd, order: o, health: health, pools: pools, offers: offers, given: make(map[order.Kind]map[identity.NodeID]time.Time)}
}

// A prefetchWant is a Want with Prefetch.
type prefetchWant struct {
	pick
	endpoints []string // As the order names them.
	weight    int      // No run of its subqueue has more.
}

// take adds runs for p to taken. It follows the picks for all free workers of the round, which must not lose room to it.
func (pt *prefetchTable) take(p prefetchWant, room *budget, taken map[identity.UUID]pick) {
	w := &p.exchange.Wants[p.want]
	subqueue := order.Subqueue(w.Subqueue)
	if pt.health.IsSuspect(subqueue, w.Actor.Node) || pt.isRecalled(p.exchange.Node, w.Subqueue) {
		return
	}
	spare := sparePerActor * pt.otherActors(subqueue.Actor)
	accepts := func(k *order.Kind) bool {
		return k.CanWaitAtNode && asksForPrefetch(w, k.Endpoint) && pt.order.MayPrefetch(k, spare+1)
	}
	left := &p.call.answer.Left[p.want]
	for n := min(w.Prefetch, queue.MaxPrefetch); n > 0 && room.fits(p.call, p.weight); n-- {
		id, kind, ok := pt.order.TakeIf(subqueue, p.endpoints, accepts)
		if !ok {
			break
		}
		taken[id] = pick{p.call, p.exchange, p.want, len(taken)}
		room.spend(p.call, p.weight)
		*left = max(0, *left-1)
		if pt.given[kind] == nil {
			pt.given[kind] = make(map[identity.NodeID]time.Time)
		}
		pt.given[kind][p.exchange.Node] = pt.round.now
	}
	pt.offers.noteWant(w, *left == 0)
}

func (pt *prefetchTable) otherActors(name string) int { return max(0, len(pt.pools.actorsOf(name))-1) }

// recall asks nodes for the prefetched runs that may no longer wait there. An idle actor does not say that it is idle,
// so runs are recalled as soon as the queue has none of their kind left for it.
func (pt *prefetchTable) recall(isMaintenanceDue bool) {
	isOld := func(_ identity.NodeID, at time.Time) bool { return pt.round.now.Sub(at) > queue.PrefetchTimeout }
	for kind, nodes := range pt.given {
		if isMaintenanceDue {
			maps.DeleteFunc(nodes, isOld)
		}
		if len(nodes) == 0 || !pt.order.MayPrefetch(&kind, min(1, pt.otherActors(kind.Actor))) {
			pt.recallKind(&kind)
		}
	}
}

func (pt *prefetchTable) recallKind(kind *order.Kind) {
	subqueue := queue.Subqueue{Actor: kind.Actor, Owner: kind.Owner()}
	for node := range pt.given[*kind] {
		if n := pt.round.noticeFor(node); !slices.Contains(n.Recalls, subqueue) {
			n.Recalls = append(n.Recalls, subqueue)
		}
	}
	delete(pt.given, *kind)
}

// isRecalled reports whether this round asks node for its prefetched runs of subqueue.
func (pt *prefetchTable) isRecalled(node identity.NodeID, subqueue queue.Subqueue) bool {
	n := pt.round.notices[node.UUID]
	return n != nil && slices.Contains(n.Recalls, subqueue)
}

// noteCancel recalls the runs of a canceled batch or owner, which would otherwise begin before the client reaches their
// node.
func (pt *prefetchTable) noteCancel(c *queue.Cancel) {
	for kind := range pt.given {
		if c.Selects(&journal.Run{By: kind.By, Batch: kind.Batch}) {
			pt.recallKind(&kind)
		}
	}
}

// canWaitAtNode reports whether the options of the waiting run e allow a prefetch.
func canWaitAtNode(e *store.Entry) bool {
	r, w := &e.Record.Run, e.Waiting
	// A parent may need to lend its worker to the run, which works only while that is in the queue.
	holdsUpOthers := r.Group != "" || r.Ancestors != ""
	// Only the queue enforces an expiry. A later attempt may have no retry left, and a large request is costly to return.
	needsQueue := !r.Expires.IsZero() || r.Attempt > 1 || len(w.Parts) > 0
	return !holdsUpOthers && !needsQueue && w.Limits != nil
}

// asksForPrefetch reports whether the actor of w has turned prefetch on for endpoint. It is off by default: if the node
// never returns, nobody can tell whether a prefetched run has begun, so the run is lost or uses up a retry.
func asksForPrefetch(w *queue.Want, endpoint string) bool {
	on := w.Defaults[endpoint].Prefetch
	return on != nil && *on
}
