package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
)

// A Timer is made by [Mailbox.After]. It is safe for concurrent use.
type Timer struct{ timer engine.Timer }

// After calls f in a turn, once, after d. Timers run in the order in which they are due, and none before [Kind.Serve] has
// returned. A busy mailbox delays them, but drops none. A timer that waits needs no goroutine.
//
// The timer belongs to the actor that m serves, or else to that of ctx. It ends with that actor, not with ctx, and keeps
// no entity alive. A failure of f ends the actor. After panics if there is no such actor, or f is nil.
func (m *Mailbox) After(ctx context.Context, d time.Duration, f func(ctx context.Context) error) *Timer {
	asker, _ := ctx.Value(driver.ActorKey{}).(mailbox.User)
	a, _ := m.open().UserFor(asker).(*engine.Actor)
	switch {
	case a == nil:
		panic(fmt.Errorf("%w: Mailbox.After needs an actor: pass the ctx of Kind.Serve or of an endpoint, or spawn the actor first", ErrMisuse))
	case f == nil:
		panic(fmt.Errorf("%w: Mailbox.After needs a function", ErrMisuse))
	}
	t := new(Timer)
	t.timer.Init(a, m.open(), f)
	t.Reset(d)
	return t
}

// Stop prevents a run that has not begun, and reports whether there was one. That includes a run that waits for its turn.
func (t *Timer) Stop() bool { return t.timer.Stop() }

// Reset is Stop, and then sets the timer to d, even if it has fired. After the end of the actor, it does nothing.
func (t *Timer) Reset(d time.Duration) bool { return t.timer.Reset(d) }
