package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
)

// A Mailbox lets the endpoints and timers of an actor run one at a time, in the order of their arrival, so that the
// actor's state needs no lock. Each such run is a turn. A turn lasts while it waits, also for a call of another actor.
//
// Waiting for a turn ends with the caller's ctx. If the mailbox is full, or after Timeout, the call is refused with an
// [ErrBusy] that names who has the turn. Calls that still wait when the actor ends are refused with [ErrNotFound]. A
// call that is made in the ctx of a turn and needs the same mailbox, also through other actors, is refused at once with
// an [ErrMisuse] that names the cycle. A cycle through a gateway or an unrelated ctx ends only after Timeout. To call
// your own actor without waiting for the result, do so in a goroutine of its nursery, with the ctx that this gets.
//
// Calls from one node arrive in the order in which they were sent, except that an argument over 64 KiB may be overtaken.
// A turn that ignores its cancel keeps the mailbox until it returns.
//
// A panic in a turn ends the actor with a failure, and no other turn begins. Create the mailbox and the state in
// [Kind.Serve], so that a restarted actor has fresh ones.
//
// The zero value is ready for use. After its first use, a Mailbox must not be changed or copied.
type Mailbox struct {
	Size    int           // How many turns may wait. If zero, it is 10,000.
	Timeout time.Duration // How long each may wait. If zero, it is 10 seconds.

	once sync.Once
	box  mailbox.Box
}

// Serve returns the same endpoints, which take turns. The turn of a [Func] ends when its result is encoded, so the
// result may hold the actor's own maps and slices. The turn of a [Task] ends when it calls [Child.Started], because a
// stream must not hold up the actor. From then on, the task needs [Mailbox.Do] to use the actor's state.
//
// [Endpoint.Inline] has no effect on these endpoints, because they may wait.
func (m *Mailbox) Serve(endpoints ...Endpoint) []Endpoint {
	endpoints = slices.Clone(endpoints)
	for i := range endpoints {
		e := &endpoints[i].plain
		e.Mailbox, e.Inline = m.open(), e.Inline && e.Task != nil // An inline task remains an error.
	}
	return endpoints
}

// Do waits for a turn, calls f in it, and returns the error of f. If f does not run, the error says why, as for a call.
// If f panics, the actor ends and the error is a [*fault.Panic].
func (m *Mailbox) Do(ctx context.Context, f func(ctx context.Context) error) error {
	_, err := engine.Do(ctx, m.open(), "Mailbox.Do", f)
	return err
}

// Every calls f in a turn after each period, until f fails or ctx is done. It returns the error of f, or the cause of
// ctx. Ticks do not pile up behind a busy actor, and one that gets no turn is skipped. Run Every in the actor's
// nursery.
//
// The waiting goroutine takes more memory than the rest of an idle entity. With very many entities, use [Mailbox.After]
// with a function that resets its timer.
func (m *Mailbox) Every(ctx context.Context, period time.Duration, f func(ctx context.Context) error) error {
	return engine.Every(ctx, m.open(), period, f)
}

// Waiting returns how many turns wait now.
func (m *Mailbox) Waiting() int { return m.box.Waiting() }

// WaitingSince returns when the oldest of the waiting turns arrived, or the zero time if none waits.
func (m *Mailbox) WaitingSince() time.Time { return m.box.WaitingSince() }

func (m *Mailbox) open() *mailbox.Box {
	m.once.Do(func() { m.box.SetLimits(m.Size, m.Timeout) })
	return &m.box
}
