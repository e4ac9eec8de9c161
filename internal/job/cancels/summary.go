// Package cancels summarizes cancels, so that a list of them need not read all the work that they stopped.
//
// Each registrar feeds a [Table] with events and with the runs that its queue cancels, and stores the summaries that
// change. The store thus has several versions of one summary, which [Join] combines. The package does no I/O.
package cancels

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// An Effect is what a cancel did to its target.
type Effect string

// The effects of cancels.
const (
	Asked        Effect = "asked" // The cancel is not known to have arrived.
	EndedIdle    Effect = "idle"  // It ended an actor that had no work.
	StoppedWork  Effect = "work"  // It stopped jobs or runs, but not their actor.
	StoppedActor Effect = "actor" // It stopped an actor with its work.
)

// A Summary describes one cancel. Its JSON is stored.
type Summary struct {
	// Owner is whose work the summary covers. If it is empty, the summary covers all work.
	Owner     string           `json:"owner,omitempty"`
	Canceller identity.ActorID `json:"canceller"` // Who asked first.
	Reason    string           `json:"reason,omitempty"`
	Wave      identity.UUID    `json:"wave,omitzero"` // Zero if it has only stopped waiting runs.
	Time      time.Time        `json:"time"`
	Last      time.Time        `json:"last"` // The time of its latest request.

	Effect Effect           `json:"effect"`
	Target identity.ActorID `json:"target,omitzero"`  // Zero if the work had reached no actor.
	Work   identity.UUID    `json:"work,omitzero"`    // A run or a job of Target.
	Hop    int              `json:"hop,omitempty"`    // How many links lie between Canceller and Target.
	Others bool             `json:"others,omitempty"` // It had the same effect on other actors.

	// These count its runs. They are lower bounds, because events can get lost.
	OnNodes int `json:"on_nodes,omitempty"`
	Waiting int `json:"waiting,omitempty"`
}

// The stop of a node has an id for each actor, and the record of a waiting run has no id of its cancel. So requests of
// one canceller with one reason are also one cancel if they follow each other closely.
const (
	maxPause      = time.Second
	maxQueuePause = 5 * time.Second // The queue needs many commits for a large cancel.
	maxSeries     = time.Minute     // A program that keeps canceling must return to the top of the list.
)

// isSame reports whether s and o describe one cancel. Clients can choose its id, so that alone proves nothing.
func (s *Summary) isSame(o *Summary) bool {
	if s.Canceller.Name != o.Canceller.Name || s.Reason != o.Reason {
		return false
	}
	pause := maxQueuePause
	if s.Wave != (identity.UUID{}) && o.Wave != (identity.UUID{}) {
		if s.Wave == o.Wave {
			return true
		}
		pause = maxPause
	}
	isClose := max(s.Time.Sub(o.Last), o.Time.Sub(s.Last)) < pause && s.Time.Sub(o.Time).Abs() < maxSeries
	return isClose && s.Canceller.UUID == o.Canceller.UUID
}

// rank is higher for a target that says more about the cancel. Of those that lost work, the nearest is the one it meant.
func (s *Summary) rank() []int {
	switch {
	case s.Effect == Asked:
		return []int{0, -s.Hop}
	case s.Effect == EndedIdle:
		return []int{1, -s.Hop}
	case s.Target.Name == "":
		return []int{2}
	case s.Effect == StoppedWork:
		return []int{3, -s.Hop, 0}
	}
	return []int{3, -s.Hop, 1}
}

// merge adds to s what o says about the same cancel, except for the counts.
func (s *Summary) merge(o *Summary) {
	if o.Time.Before(s.Time) {
		s.Time = o.Time
	}
	s.Wave = cmp.Or(s.Wave, o.Wave)
	switch order := slices.Compare(o.rank(), s.rank()); {
	case order > 0:
		s.Effect, s.Target = o.Effect, o.Target
		s.Work, s.Hop = o.Work, o.Hop
		s.Wave, s.Others = cmp.Or(o.Wave, s.Wave), o.Others
	case order == 0:
		s.Others = s.Others || o.Others || o.Target.UUID != s.Target.UUID
		s.Others = s.Others || o.Target.Name != s.Target.Name // A waiting run has only the name of its actor.
	}
}

// Join returns one summary for each cancel in versions, the newest first. All versions must have the same Owner.
func Join(versions []Summary) (list []Summary) {
	places := make([]int, len(versions)) // Of each version in list.
	for i := range versions {
		v := &versions[i]
		earlier := i - 1
		for earlier >= 0 && !versions[earlier].isSame(v) {
			earlier--
		}
		if earlier < 0 {
			places[i], list = len(list), append(list, *v)
			continue
		}
		places[i] = places[earlier]
		s := &list[places[i]]
		s.merge(v)
		s.OnNodes, s.Waiting = max(s.OnNodes, v.OnNodes), max(s.Waiting, v.Waiting)
	}
	slices.SortStableFunc(list, func(a, b Summary) int { return b.Time.Compare(a.Time) })
	return list
}
