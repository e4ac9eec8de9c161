package dispatch

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
)

const (
	// firstOffers is how many actors learn of a new run at once, or one for each run. The others learn of it with the
	// next maintenance, if it still waits.
	firstOffers = 16
	maxOffers   = 512 // In one notice.
	maxUnserved = 5   // How many reasons the status has for one name.
	// refusalTimeout is how long an actor is not offered the runs that it has refused. If all actors of the name refuse
	// for that long an endpoint that none has ever had, its runs fail.
	refusalTimeout = 3 * time.Second
	fullTimeout    = 3 * time.Second // How long a node counts as full after it has said so.
)

// An offerTable tells actors that runs could begin, and remembers who has been told and who has refused.
type offerTable struct {
	round  *round
	order  *order.Machine
	health *order.Health
	pools  *poolTable

	told         map[order.Subqueue]map[identity.UUID]bool // The actors that know of the runs of a subqueue.
	ready        map[order.Subqueue]map[string]int         // What was ready when they were last looked at, by endpoint.
	refused      map[need]*refusals
	backlogSince map[order.Subqueue]time.Time // Since when actors have left offered runs of a subqueue waiting.
	full         map[recipient]fullReport
	codes        *codeTable
}

// A fullReport is the latest word of a node that it takes no further run.
type fullReport struct {
	at            time.Time
	cordonedSince time.Time // The first of its reports of a cordon. Zero if it is at a limit.
}

func (r fullReport) isCordoned() bool { return !r.cordonedSince.IsZero() }

// newOfferTable returns an empty table, which tracks which actors were told about runs that are ready to start, and why
// they do not take them.
func newOfferTable(rd *round, o *order.Machine, health *order.Health, pools *poolTable) *offerTable {
	return &offerTable{
		round: rd, order: o, health: health, pools: pools,
		told:         make(map[order.Subqueue]map[identity.UUID]bool),
		ready:        make(map[order.Subqueue]map[string]int),
		refused:      make(map[need]*refusals),
		backlogSince: make(map[order.Subqueue]time.Time),
		full:         make(map[recipient]fullReport),
		codes:        newCodeTable(rd, pools),
	}
}

// A recipient is an actor, for the runs of one subqueue.
type recipient struct {
	order.Subqueue
	actor identity.UUID
}

// A need is what runs ask of an actor.
type need struct {
	order.Subqueue
	endpoint string
}

// A refusals value says which actors have refused a need.
type refusals struct {
	actors map[identity.UUID]time.Time // When each has last said so.
	since  time.Time                   // Since when all actors of the name have, or zero.
	why    string
}

// announce tells actors about ready runs that they do not know of, in messages called offers. A subqueue holds the runs
// of one owner for one actor name. Normally, announce covers only the subqueues that have changed, and tells a random
// few actors, so that one run does not wake a whole fleet. With isMaintenanceDue, it covers all subqueues and actors.
func (ot *offerTable) announce(isMaintenanceDue bool) {
	// Forget how long offers have waited if no ready run is left, and drop outdated reports that a node is full.
	if isMaintenanceDue {
		maps.DeleteFunc(ot.backlogSince, func(subqueue order.Subqueue, _ time.Time) bool { return !ot.order.HasReady(subqueue) })
		maps.DeleteFunc(ot.full, func(_ recipient, r fullReport) bool { return ot.round.now.Sub(r.at) > fullTimeout })
	}
	// With true, Subqueues returns only those that may have gained ready runs since the last call.
	for _, subqueue := range ot.order.Subqueues(!isMaintenanceDue) {
		ready := ot.noteReady(subqueue)
		told, actors := ot.told[subqueue], ot.pools.actorsOf(subqueue.Actor)
		actors = slices.DeleteFunc(slices.Clone(actors), func(a identity.ActorID) bool { return told[a.UUID] })
		if len(actors) == 0 {
			continue
		}
		maxTold := math.MaxInt
		// Tell one actor per ready run, but at least firstOffers. The offer for the zero actor counts all ready runs.
		// Actors that were told earlier count toward the limit, because they find the new runs when they ask.
		if !isMaintenanceDue {
			maxTold = max(firstOffers, ot.offerFor(identity.ActorID{}, subqueue, ready).Runs)
			rand.Shuffle(len(actors), func(i, j int) { actors[i], actors[j] = actors[j], actors[i] })
		}
		if told == nil {
			told = make(map[identity.UUID]bool)
			ot.told[subqueue] = told
		}
		for _, a := range actors {
			if len(told) >= maxTold {
				break
			}
			if o := ot.offerFor(a, subqueue, ready); o.Runs > 0 {
				// If the offer cannot be sent, the actor remains untold, and a later round tries again.
				told[a.UUID] = ot.send(o)
			}
		}
	}
}

// repeatAll forgets who has been told, so that all offers are sent again.
func (ot *offerTable) repeatAll() {
	clear(ot.told)
	clear(ot.ready)
}

// noteReady returns how many runs of subqueue could begin, by endpoint. If an endpoint is new, the actors must be told
// again: a Go actor asks only for the endpoints that have free slots.
func (ot *offerTable) noteReady(subqueue order.Subqueue) map[string]int {
	ready := ot.order.Ready(subqueue)
	for endpoint := range ready {
		if ot.ready[subqueue][endpoint] == 0 {
			delete(ot.told, subqueue)
		}
	}
	ot.ready[subqueue] = ready
	return ready
}

// offerFor returns the message that tells the actor a how many runs it could take, and for which endpoints. subqueue
// names the owner and the actor of these runs, and ready counts those that can start, by endpoint and requirements. The
// offer leaves out retries that avoid the actor's node, and runs that the actor refused within refusalTimeout.
func (ot *offerTable) offerFor(a identity.ActorID, subqueue order.Subqueue, ready map[string]int) queue.Offer {
	o := queue.Offer{Subqueue: queue.Subqueue(subqueue), Actor: a}
	for name, n := range ready {
		endpoint, needs := order.Split(name)
		if needs.Avoid != "" && needs.Avoid == a.Node.Name {
			continue
		}
		if refused := ot.refused[need{subqueue, name}]; refused == nil || ot.round.now.Sub(refused.actors[a.UUID]) >= refusalTimeout {
			o.Endpoints = append(o.Endpoints, endpoint)
			o.Runs += n
			o.AsksCode = o.AsksCode || needs.Mismatched != "" && ot.codeOf(a.UUID).Hash == ""
		}
	}
	// An endpoint appears once for each set of requirements, so remove duplicates.
	slices.Sort(o.Endpoints)
	o.Endpoints = slices.Compact(o.Endpoints)
	return o
}

// send adds o, which tells an actor that runs are ready for it, to the next message for the node that takes runs for
// o.Actor. It returns false if there is no such node, or the message is full. The time of the first offer is kept,
// because a long-unanswered offer shows that the workers are busy.
func (ot *offerTable) send(o queue.Offer) bool {
	node := ot.pools.takerFor(o.Actor.Node)
	// The actor's node may have been starting when it said that it takes no runs. The proxy then leaves them to it.
	if node != o.Actor.Node {
		ot.addTo(o.Actor.Node, o)
	}
	if node == (identity.NodeID{}) || !ot.addTo(node, o) {
		return false
	}
	if subqueue := order.Subqueue(o.Subqueue); ot.backlogSince[subqueue].IsZero() {
		ot.backlogSince[subqueue] = ot.round.now
	}
	return true
}

// addTo adds o to the next message for node, and reports whether that had room.
func (ot *offerTable) addTo(node identity.NodeID, o queue.Offer) bool {
	n := ot.round.noticeFor(node)
	if len(n.Offers) == maxOffers {
		return false
	}
	n.Offers = append(n.Offers, o)
	return true
}

// noteWant updates the table after an actor asked for runs. isDone says that the actor was told that no runs are left,
// so it needs a new offer when more arrive. A subqueue holds the runs of one owner for one actor name. Once none of
// them is ready, the table forgets since when they have waited. noteWant also records whether the node is at its limit,
// and which endpoints the actor refuses; both serve to explain why runs wait.
func (ot *offerTable) noteWant(w *queue.Want, isDone bool) {
	subqueue := order.Subqueue(w.Subqueue)
	if isDone {
		delete(ot.told[subqueue], w.Actor.UUID)
	}
	if !ot.order.HasReady(subqueue) {
		delete(ot.backlogSince, subqueue)
	}
	if w.IsFull {
		to, report := recipient{subqueue, w.Actor.UUID}, fullReport{at: ot.round.now}
		if w.IsCordoned {
			report.cordonedSince = cmp.Or(ot.full[to].cordonedSince, ot.round.now)
		}
		ot.full[to] = report
	} else if w.Workers > 0 {
		// The node has free workers again.
		delete(ot.full, recipient{subqueue, w.Actor.UUID})
	}
	for _, endpoint := range w.Lacks {
		n := need{subqueue, endpoint}
		if ot.refused[n] == nil {
			ot.refused[n] = &refusals{actors: make(map[identity.UUID]time.Time)}
		}
		ot.refused[n].actors[w.Actor.UUID], ot.refused[n].why = ot.round.now, w.Why
	}
}

// checkRefusals fails runs whose endpoint is probably a typo: all live actors of the name refused it for
// refusalTimeout, and no actor ever had it. The runs end through endAll. Runs that do not need an actor yet are spared:
// those that are not due or on hold. Other refused runs
// wait for a suitable pool.
//
// An actor is not asked again for refusalTimeout after it refused, so its refusal is kept twice as long, which gives it
// time to repeat it. The timeout restarts while there is no actor, while some actor did not refuse, or while a pool is
// loading and may yet bring the endpoint.
func (ot *offerTable) checkRefusals(endAll func([]identity.UUID, ending) *bulkChange) {
	for n, refused := range ot.refused {
		maps.DeleteFunc(refused.actors, func(_ identity.UUID, said time.Time) bool { return ot.round.now.Sub(said) > 2*refusalTimeout })
		actors := ot.pools.actorsOf(n.Actor)
		switch {
		case len(refused.actors) == 0:
			delete(ot.refused, n)
		case len(actors) == 0 || slices.ContainsFunc(actors, func(a identity.ActorID) bool { return refused.actors[a.UUID].IsZero() }):
			refused.since = time.Time{}
		case refused.since.IsZero() || ot.pools.isLoading(n.Actor):
			refused.since = ot.round.now
		case ot.pools.mayBeTypo(n.Actor, n.endpoint) && ot.isRefusedForGood(n):
			ids := ot.order.Extract(func(k *order.Kind) bool {
				hasNeed := k.Actor == n.Actor && k.Endpoint == n.endpoint && k.Owner() == n.Owner
				isDue := !k.IsOnHold && !k.IsNotDue
				return hasNeed && isDue && k.Needs.Deploy == ""
			})
			endAll(ids, ending{state: journal.RunFailed, reason: "never begun: " + refused.why})
			delete(ot.refused, n)
		}
	}
}

// unserved returns, by actor name, why ready runs are refused by all live actors of that name. Each list is sorted, has
// no duplicates, and is cut to maxUnserved reasons.
func (ot *offerTable) unserved() map[string][]string {
	reasons := make(map[string][]string)
	for n, refused := range ot.refused {
		// since is set only while all live actors refuse the endpoint.
		if !refused.since.IsZero() && ot.order.Ready(n.Subqueue)[n.endpoint] > 0 && !slices.Contains(reasons[n.Actor], refused.why) {
			all := append(reasons[n.Actor], refused.why)
			slices.Sort(all)
			reasons[n.Actor] = all[:min(len(all), maxUnserved)]
		}
	}
	return reasons
}
