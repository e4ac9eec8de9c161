package journal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Several cancels may have one id. Clients can choose it. This file tells such cancels apart by who has
// asked for them, and why.

// A Cancel is one of several cancels that an [Explanation] is about.
type Cancel struct {
	Canceller identity.ActorID `json:"canceller" doc:"Who asked for it."`
	Reason    string           `json:"reason,omitempty"`
	Time      time.Time        `json:"time,omitzero" doc:"When it began. Of a batch, when its first run ended."`
	Runs      int              `json:"runs,omitempty" doc:"How many runs of the batch it stopped."`
	Run       identity.UUID    `json:"run,omitzero" doc:"The last of these runs. Its explanation has the path."`
}

// maxListed is how many cancels an [Explanation] lists.
const maxListed = 20

// AddCancel adds c to x.Cancels, which stay sorted by time. Cancels with the same name and reason count as one.
func (x *Explanation) AddCancel(c Cancel) {
	i := slices.IndexFunc(x.Cancels, func(o Cancel) bool { return o.Canceller.Name == c.Canceller.Name && o.Reason == c.Reason })
	switch {
	case i >= 0:
		o := &x.Cancels[i]
		o.Runs += c.Runs
		if c.Time.Before(o.Time) {
			o.Time = c.Time
		}
	case len(x.Cancels) < maxListed:
		x.Cancels = append(x.Cancels, c)
	default:
		x.MoreCancels = true
	}
	slices.SortStableFunc(x.Cancels, func(a, b Cancel) int { return a.Time.Compare(b.Time) })
}

// An asker is the name of who began a cancel, with the reason. The requests of one command differ in their UUIDs.
type asker struct{ name, why string }

// asker returns who began the cancel of e. ok is false if e does not say, as when it names only who passed the
// cancel on.
func (e *Event) asker() (_ asker, ok bool) {
	who, why := e.Asked()
	looksRelayed := e.Hop > 1 && (why == "" || strings.HasPrefix(why, "canceled by "))
	isPassedOn := e.Origin.IsZero() && (e.Cause != "" || looksRelayed)
	return asker{who.Name, why}, !who.IsZero() && !isPassedOn
}

// sameCancelAs returns the events of the cancel that key belongs to. key is one of events, which are sorted by time.
func sameCancelAs(key *Event, events []Event) (same []*Event) {
	askers, distinct := make(map[*Event]asker), make(map[asker]bool)
	byContext, byActor := make(map[identity.UUID]asker), make(map[identity.UUID]asker)
	for i := range events {
		e := &events[i]
		if e.Wave != key.Wave {
			continue
		}
		same = append(same, e)
		if a, ok := e.asker(); ok {
			askers[e] = a
			distinct[a] = true
			byContext[e.Context] = a
		}
	}
	if len(distinct) < 2 {
		return same
	}
	delete(byContext, identity.UUID{})
	// Any other event belongs to the cancel of its context, or to the one that last reached its sender.
	for _, e := range same {
		a, ok := askers[e]
		if !ok {
			a, ok = byContext[e.Context]
		}
		if !ok {
			a = cmp.Or(byActor[e.Canceller.UUID], byActor[e.Actor.UUID])
		}
		askers[e], byActor[e.Actor.UUID] = a, a
	}
	return slices.DeleteFunc(same, func(e *Event) bool { return askers[e] != askers[key] })
}

// findCancels lists the cancels that have the id x.Wave, if there are several.
func (x *Explanation) findCancels(events []Event) {
	for i := range events {
		if e := &events[i]; e.Wave == x.Wave {
			if _, ok := e.asker(); ok {
				who, why := e.Asked()
				x.AddCancel(Cancel{Canceller: who, Reason: why, Time: e.Time})
			}
		}
	}
	if len(x.Cancels) < 2 {
		x.Cancels = nil
	}
}
