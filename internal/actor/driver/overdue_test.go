package driver

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
)

func TestGrace_ofAnEndpointBeginsAnewAfterAFreeze(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &Host{Cfg: Config{CancelGrace: time.Minute}, Closing: t.Context(), Hard: t.Context()}
		s := &Child{}
		s.init(h, nowhere{}, actorcontext.Call, actorcontext.About{Side: actorcontext.Child}, actorcontext.Buffer{})
		s.abandonOverdue(time.Now().Add(-time.Hour))
		time.Sleep(time.Minute - time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.settled || s.overdue == nil || !s.overdue.Stop() {
			t.Error("the endpoint has not got its grace period")
		}
	})
}

// A spy is a ctx that calls a function whenever it is asked for its error.
type spy struct {
	context.Context
	asked func()
}

func (s spy) Err() error {
	s.asked()
	return nil
}

// Virtual timers are never late, so this test holds the lock of the parent in real time.
func TestGrace_ofAParentBeginsAnewAfterAFreeze(t *testing.T) {
	t.Parallel()
	const grace = stallAfter / 2
	s := newParent()
	s.m.Sent(actorcontext.Open)
	s.m.Sent(actorcontext.Cancel)
	s.host.Cfg.CancelGrace = grace
	freeze := func() {
		s.mu.Lock()
		s.broadcast()
		time.AfterFunc(2*grace+stallAfter, s.mu.Unlock)
	}
	end := sync.OnceFunc(func() {
		s.Receive(&actorcontext.Message{Kind: actorcontext.Error, Seq: 1, Err: context.Canceled})
	})
	next := freeze
	s.host.Hard = spy{t.Context(), func() { // The parent asks at the begin of each period.
		next()
		next = end
	}}
	if err := s.awaitChild(t.Context(), 0); errors.As(err, new(*fault.TooSlow)) {
		t.Errorf("a child that ends just after the freeze is abandoned: %v", err)
	}
}
