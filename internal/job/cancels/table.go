package cancels

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// MaxListed is the length of a list of cancels.
//
// Limit (history): Cancels that the dashboard lists: the newest {}. `tandem explain` also finds older ones.
const MaxListed = 50

const (
	maxTaken  = 256  // Summaries in one write.
	maxKeys   = 4096 // In each generation of a table. A forgotten cancel gets a new summary.
	maxReason = 250  // Characters. Events and records cut a longer reason differently.
	runHop    = 2    // A run passes its cancel on to its actor.
)

// A Table has the summaries of recent cancels. Its zero value is empty. It is not safe for concurrent use.
type Table struct {
	recent, older map[key]*Summary
	changed       map[*Summary]bool
}

// A key finds a summary by the id of its cancel, or by that of its canceller.
type key struct {
	id                  identity.UUID
	owner, name, reason string
}

// AddEvent records what e says about its cancel. It ignores routine ends, and the cluster's own actors.
func (t *Table) AddEvent(e *journal.Event) {
	if e.Wave == (identity.UUID{}) || e.IsRoutineEnd() || IsInternal(e) {
		return
	}
	s, ok := summaryOf(e)
	if !ok {
		return
	}
	owner := spread.OwnerOf(StarterOf(e).Name)
	// A cancel that was passed on may come from the job of another owner, about which this one must learn nothing.
	isPassedOn := e.Foreign || !e.Origin.IsZero()
	if isPassedOn && !journal.IsOwnedBy(s.Canceller.Name, owner) {
		owner = ""
	}
	t.add(s, owner)
}

// summaryOf returns the summary of e alone. ok is false if e adds nothing to the other events of its cancel.
func summaryOf(e *journal.Event) (s Summary, ok bool) {
	s = Summary{Wave: e.Wave, Time: e.Time, Effect: StoppedWork, Target: TargetOf(e), Work: e.Context, Hop: e.Hop}
	s.Canceller, s.Reason = e.Asked()
	switch {
	case e.Kind == journal.RunEnded:
		s.Work, s.Hop = e.Actor.UUID, runHop
		s.OnNodes = 1
	case e.Kind == journal.CancelRequested:
		s.Effect = Asked
	case e.Kind == journal.ActorCanceled && e.Count == 0:
		s.Effect = EndedIdle
	case e.Kind == journal.ActorCanceled:
		s.Effect = StoppedActor
	case IsOfRequest(e):
		s.Target, s.Work = identity.ActorID{}, e.Actor.UUID
		// Without a hop, the event repeats another one and lacks its origin, unless the client itself has left.
		return s, e.Hop > 0 || e.Canceller.Name == e.Actor.Name
	case e.Kind != journal.CancelReached:
		return s, false
	}
	return s, true
}

// AddWaiting records that the queue canceled r before a node had it. No event says that.
func (t *Table) AddWaiting(r *journal.Run) {
	t.add(Summary{
		Canceller: r.Canceller, Reason: r.Reason, Time: r.Ended,
		Effect: StoppedWork, Target: r.Actor, Work: r.ID, Hop: runHop - 1, Waiting: 1, // Its target names the whole pool.
	}, spread.OwnerOf(r.By))
}

// add merges s into the summary for all work, and into that for owner unless it is empty.
func (t *Table) add(s Summary, owner string) {
	if s.Reason == "requested" { // Events have this in place of no reason.
		s.Reason = ""
	}
	if start := fmt.Sprintf("%.*s", maxReason, s.Reason); start != s.Reason {
		s.Reason = start + "…"
	}
	s.Time = s.Time.UTC()
	s.Last = s.Time
	t.merge(s)
	if s.Owner = owner; s.Owner != "" {
		t.merge(s)
	}
}

func (t *Table) merge(news Summary) {
	if t.changed == nil {
		t.changed = make(map[*Summary]bool)
	}
	if t.recent == nil || len(t.recent) >= maxKeys {
		t.older, t.recent = t.recent, make(map[key]*Summary)
	}
	byWave := key{news.Wave, news.Owner, news.Canceller.Name, news.Reason}
	byCanceller := byWave
	byCanceller.id = news.Canceller.UUID
	s := cmp.Or(t.recent[byWave], t.older[byWave])
	if s == nil {
		if s = cmp.Or(t.recent[byCanceller], t.older[byCanceller]); s == nil || !s.isSame(&news) {
			s = new(news)
			s.OnNodes, s.Waiting = 0, 0
		}
		if news.Last.After(s.Last) {
			s.Last = news.Last
		}
		t.recent[byCanceller], t.changed[s] = s, true
	}
	if news.Wave != (identity.UUID{}) {
		t.recent[byWave] = s
	}
	before := *s
	s.merge(&news)
	s.OnNodes += news.OnNodes
	s.Waiting += news.Waiting
	if *s != before {
		t.changed[s] = true
	}
	if len(t.changed) >= maxKeys {
		t.trim()
	}
}

// trim forgets the changes of summaries that are too old for their lists. One more stays, to show that a list is cut.
// If more than maxTaken remain, the longest lists lose their oldest.
func (t *Table) trim() {
	all := slices.SortedFunc(maps.Keys(t.changed), func(a, b *Summary) int { return b.Time.Compare(a.Time) })
	place, lengths := make(map[*Summary]int), make(map[string]int)
	for _, s := range all {
		place[s] = lengths[s.Owner]
		lengths[s.Owner]++
	}
	slices.SortStableFunc(all, func(a, b *Summary) int { return place[a] - place[b] })
	for i, s := range all {
		if i >= maxTaken || place[s] > MaxListed {
			delete(t.changed, s)
		}
	}
}

// HasChanges reports whether a summary has changed since the last call of [Table.Take].
func (t *Table) HasChanges() bool { return len(t.changed) > 0 }

// Take returns the summaries that have changed since its last call. Of very many, it returns the newest of each owner.
func (t *Table) Take() (changed []Summary) {
	t.trim()
	for s := range t.changed {
		changed = append(changed, *s)
	}
	t.changed = nil
	return changed
}
