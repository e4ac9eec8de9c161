package engine

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Stats has the fields of Stats of package cluster, which documents them. A conversion there keeps
// both equal.
type Stats struct {
	Actors   int
	Contexts int
	Requests int
	Tasks    int
	Arriving int
	Strays   int

	Late      uint64
	Malformed uint64
	Discarded uint64
	Lagged    uint64
	Overruns  uint64
	LostLinks uint64
	Abandoned uint64
}

// Stats returns what the node counts.
func (n *Node) Stats() Stats {
	s := Stats{
		Strays: n.Abandoned.Len(), Arriving: n.Links.arrivals.len(),
		Tasks: int(n.Count.Tasks.Load()), Late: n.Count.Late.Load(), Malformed: n.Count.Malformed.Load() + n.Port.Stats().Malformed,
		Discarded: n.Count.Discarded.Load(), Lagged: n.Count.Lagged.Load(), Overruns: n.Count.Overruns.Load(),
		LostLinks: n.Count.LostLinks.Load(), Abandoned: n.Count.Abandoned.Load(),
	}
	for _, l := range n.Links.AllLinks() {
		l.mu.Lock()
		s.Contexts += l.all.Len() - n.Topics.contextsOn(l)
		s.Requests += len(l.pending)
		l.mu.Unlock()
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	s.Actors = len(n.actors)
	return s
}

// CountFailedStart counts a job of caller that has failed because a could not start. endpoint is empty if it is unknown.
func (n *Node) CountFailedStart(a *Actor, caller *identity.ActorID, endpoint string) {
	n.CountFailure(a.series, &a.ID, caller, endpoint)
}

// describeRunning returns a ContextOpened event for each of the limit oldest endpoints that run here and pass the
// filter, and the number of all that pass it. If a context is being canceled, its event names the canceller.
func (n *Node) describeRunning(limit int, wants work.Filter) (oldest []journal.Event, total int) {
	running := make(map[identity.UUID]*driver.Side)
	for _, s := range n.Links.allSides() {
		if s.Which() != actorcontext.Child || s.Trail().IsQuiet() {
			continue
		}
		_, isCanceled := errors.AsType[*fault.Canceled](s.Cause())
		if wants(work.Context{ID: s.ID(), Actor: s.Me(), Opener: s.Peer(), IsCanceled: isCanceled}) {
			running[s.ID()] = s
		}
	}
	// An ID begins with the time of its creation, so this sorts by age.
	ids := slices.SortedFunc(maps.Keys(running), func(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) })
	for _, id := range ids[:min(limit, len(ids))] {
		s := running[id]
		e := s.Trail().Because(journal.ContextOpened, s.Cause())
		e.Time = s.Trail().Began()
		s.Trail().IsListed.Store(true)
		oldest = append(oldest, e)
	}
	return oldest, len(ids)
}

// read returns the node's message totals and current load, for its metrics. Sent and Received cover only the sides that
// are still in the tables; the meter adds those that have left.
func (n *Node) read() (observe.Totals, observe.Gauges) {
	now := observe.Totals{
		Overruns: n.Count.Overruns.Load(), Lagged: n.Count.Lagged.Load(),
		LostLinks: n.Count.LostLinks.Load(), Abandoned: n.Count.Abandoned.Load(), FailedMessages: n.Count.FailedMessages.Load(),
	}
	held := observe.Gauges{Tasks: make(map[*observe.Series]int), Waiting: make(map[*observe.Series]int)}
	n.mu.RLock()
	actors := slices.Collect(maps.Values(n.actors))
	n.mu.RUnlock()
	// kinds maps each actor to its series. Sides that belong to no actor of this node get the key nil in Waiting.
	kinds := make(map[identity.UUID]*observe.Series, len(actors))
	for _, a := range actors {
		kinds[a.ID.UUID] = a.series
		held.Tasks[a.series], held.Waiting[a.series] = 0, 0
	}
	seriesOf := func(actor *identity.ActorID) *observe.Series {
		if series := kinds[actor.UUID]; series != nil {
			return series
		}
		if kind, _, isEntity := actorname.Parse(actorname.Queue(actor.Name) + ":"); isEntity {
			return n.Observer.Meter.SeriesBeside(kind)
		}
		return n.Observer.Meter.SeriesBeside(actor.Name)
	}
	n.eachWait(func(actor *identity.ActorID, jobs int, _ time.Time) { held.Waiting[seriesOf(actor)] += jobs })
	for _, topic := range n.Topics.work() {
		held.Waiting[n.Observer.Meter.SeriesBeside(topic.Name)] += topic.Work.Waiting
	}
	for _, s := range n.Links.allSides() {
		sent, received, waiting := s.Traffic()
		now.Sent += sent
		now.Received += received
		held.Contexts++
		series := kinds[s.Me().UUID]
		if s.Trail().IsQuiet() {
			continue
		}
		held.Waiting[series] += int(waiting)
		if child := s.AsChild(); child != nil && series != nil {
			if _, isWaiting := child.Progress(); isWaiting {
				held.Waiting[series]++
			} else {
				held.Tasks[series]++
			}
		}
	}
	return now, held
}
