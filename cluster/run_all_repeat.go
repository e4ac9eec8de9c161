package cluster

import (
	"reflect"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/meaning"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// This file has what a failed [Func.QueueAll] leaves in its runs, so that a repeat queues none of them twice.

// A sentRun is what is known of a [NewRun] at one target. One slice may go to several before a call is repeated.
type sentRun struct {
	target  runTarget
	through *Portal
	content runapi.NewRun // It tells whether the caller has changed the run since.
	state   bulkState
}

// A runTarget says for which endpoint a run is queued, and in whose name.
type runTarget struct {
	actor, endpoint, owner, user string
	isProgram                    bool
}

func (b *bulk) target() runTarget {
	r := b.common
	return runTarget{r.Actor, r.Endpoint, r.Owner, r.User, r.IsProgram}
}

func (b *bulk) isOwn(s sentRun) bool { return s.target == b.target() }

// contentAt returns the run i as the caller has described it, and false if that is wrong.
func (b *bulk) contentAt(i int) (_ runapi.NewRun, ok bool) {
	r := *b.common
	arg, o := b.at(i)
	r.withNewRun(arg, o)
	if hash, isJSON := meaning.OfJSON(r.Arg); isJSON { // The keys of a map may come in another order each time.
		r.Arg = hash[:]
	}
	return runapi.NewRun{ID: parseRunID(o.ID), Arg: r.Arg, Command: r.Command, Options: r.Options}, r.err == nil
}

// recall gives the run i the state that an earlier call has left in sent, if this call repeats it.
func (b *bulk) recall(i int, sent []sentRun) {
	own := slices.IndexFunc(sent, b.isOwn)
	if own < 0 {
		return
	}
	earlier := &sent[own]
	if content, ok := b.contentAt(i); !ok || !reflect.DeepEqual(content, earlier.content) {
		return
	}
	b.states[i] = earlier.state
	// Another node or client may be of another cluster, so only its servers can tell whether the id has a run.
	if !b.common.portal.sharesBackend(earlier.through) {
		b.states[i].run = identity.UUID{}
	}
}

// sharesBackend reports whether p and q are of the same node or client.
func (p *Portal) sharesBackend(q *Portal) bool {
	if !p.isOfClient() || !q.isOfClient() {
		return p.node == q.node
	}
	return reflect.ValueOf(*p.client).Comparable() && *p.client == *q.client // That of a unit test may not be comparable.
}

// note updates sent with the outcome of the run i. A first call that succeeds writes nothing.
func (b *bulk) note(i int, sent *[]sentRun) {
	hasFailed := b.errs != nil
	if hasFailed && b.states[i].sentAs == (identity.UUID{}) {
		return
	}
	if slices.ContainsFunc(*sent, b.isOwn) {
		*sent = slices.DeleteFunc(slices.Clone(*sent), b.isOwn)
	}
	if hasFailed {
		content, _ := b.contentAt(i) // It was sent, so it is not wrong.
		*sent = append(slices.Clip(*sent), sentRun{b.target(), b.common.portal, content, b.states[i]})
	}
}
