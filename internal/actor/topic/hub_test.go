package topic

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

func TestHub_eachSubscriptionGetsEachValueOnce(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		early := b.read()
		a.publish("1")
		late := a.read()
		a.publish("2", "3")
		early(time.Second, "1 2 3")
		late(0, "2 3")
	})
}

// An interruptingContext calls meanwhile when a context is derived from it.
type interruptingContext struct {
	context.Context //nolint:containedctx // It is a context.
	meanwhile       func()
}

func (c interruptingContext) Done() <-chan struct{} {
	c.meanwhile()
	return c.Context.Done()
}

// Other nodes reach only one hub, so the values of a second would be lost.
func TestOf_givesOneHubToFirstCallsThatOverlap(t *testing.T) {
	inWorld(t, func(w world) {
		a := w.node("a")
		pass(0)
		var faster *Hub
		closing := a.Closing
		a.Closing = interruptingContext{closing, func() {
			a.Closing = closing
			faster = a.hub()
		}}
		if slower := a.hub(); slower != faster {
			w.Error("the node has two hubs")
		}
	})
}

func TestHub_lostLinkNeitherLosesNorRepeats(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		expect := b.read()
		a.publish("1")
		expect(time.Second, "1")
		w.Cut(b.bus, a.bus)
		a.publish("2") // It arrives, but a does not learn that.
		expect(time.Second, "2")
		w.Cut(a.bus, b.bus)
		a.publish("3")
		expect(2*b.Cfg.LinkTimeout, "")
		w.Heal(a.bus, b.bus)
		w.Heal(b.bus, a.bus)
		expect(doubtAfter, "3")
	})
}

func TestHub_onlyAPublisherOutOfReachCausesADoubt(t *testing.T) {
	inWorld(t, func(w world) {
		quiet, closed := w.node("quiet"), w.node("closed")
		cutOff, b := w.node("cut-off"), w.node("b")
		expect := b.read()
		for _, n := range []*testNode{quiet, closed, cutOff} {
			n.publish("1")
		}
		closed.close()
		expect(2*doubtAfter, "1 1 1")
		w.Cut(cutOff.bus, b.bus)
		expect(2*doubtAfter, "-0")
	})
}

func TestHub_closeEndsASubscriptionAfterItsValues(t *testing.T) {
	inWorld(t, func(w world) {
		a := w.node("a")
		expect := a.read()
		a.publish("1", "2")
		a.close()
		expect(0, "1 2 closed")
		a.wantNoWarning()
	})
}

func TestHub_closingNodeDoubtsNoPublisherThatItStillHeard(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		expect := b.read()
		a.publish("1")
		w.Cut(a.bus, w.registrar)
		expect(time.Second, "1")
		for !b.Registry.IsGone(a.ID.Node.UUID) {
			pass(time.Second)
		}
		b.close()
		expect(0, "closed")
		b.wantNoWarning()
	})
}

func TestHub_readerThatComesBeforeTheLookupIsNotMissed(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		expect := b.read()
		pass(time.Second)
		w.delay(w.registrar, a.bus, 300*time.Millisecond) // So b hears of a first.
		a.publish("1")
		a.close()
		expect(0, "1")
		a.wantNoWarning()
	})
}

func TestHub_flushDoesNotWaitWithoutABroker(t *testing.T) {
	inWorld(t, func(w world) {
		a, b := w.node("a"), w.node("b")
		b.read()
		a.publish("1")
		a.bus.Disconnect()
		a.publish("2")
		late := time.AfterFunc(flushWait/2, func() { w.Error("the flush waits for a confirmation that cannot come") })
		defer late.Stop()
		a.hub().Flush()
	})
}

func TestHub_firstUseSaysWhyItCouldNotLookUpTheOthers(t *testing.T) {
	errGaveUp := errors.New("the caller has given up")
	for name, c := range map[string]struct {
		meanwhile func(n *testNode, cancel context.CancelCauseFunc)
		want      error
	}{
		"no registrar answers": {func(*testNode, context.CancelCauseFunc) {}, fault.ErrUnreachable},
		"the node closes":      {func(n *testNode, _ context.CancelCauseFunc) { n.close() }, fault.ErrClosed},
		"the caller gives up":  {func(_ *testNode, cancel context.CancelCauseFunc) { cancel(errGaveUp) }, errGaveUp},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w world) {
				const trip = 100 * time.Millisecond
				a, b := w.node("a"), w.node("b")
				errs := make(chan error, 2)
				w.delay(w.registrar, a.bus, trip)
				w.delay(w.registrar, b.bus, trip)
				ctx, cancel := context.WithCancelCause(w.Context())
				defer cancel(nil)
				go func() { errs <- a.hub().Publish(ctx, news, sports, nil) }()
				go func() {
					_, err := b.hub().Subscribe(ctx, "weather", sports, nil)
					errs <- err
				}()
				pass(trip * 3 / 2) // Both have registered.
				for _, n := range []*testNode{a, b} {
					w.Cut(w.registrar, n.bus)
				}
				pass(time.Second)
				c.meanwhile(a, cancel)
				c.meanwhile(b, cancel)
				w.wantError(<-errs, c.want)
				w.wantError(<-errs, c.want)
			})
		})
	}
}
