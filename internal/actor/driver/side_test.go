package driver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	actorcontext "github.com/tandem-actors/tandem/context"
)

// A nowhere is a link that drops all messages.
type nowhere struct{}

func (nowhere) IsLocal() bool                                 { return false }
func (nowhere) Enter(_, _ *Side)                              {}
func (nowhere) Remove(*Side)                                  {}
func (nowhere) SendControl(*actorcontext.Message)             {}
func (nowhere) SendControlWait(*actorcontext.Message, func()) {}

func newParent() *Parent {
	return NewParent(&Host{}, nowhere{}, actorcontext.Open, actorcontext.About{Side: actorcontext.Parent}, actorcontext.Buffer{})
}

// When a context ends, so does the ctx of its block. A goroutine that waits for the end in that ctx must
// not miss it, whatever is noticed first.
func TestSide_theEndCountsAlsoWhenCtxIsDone(t *testing.T) {
	s := newParent()
	ctx, cancel := context.WithCancel(t.Context())
	hasEnded := false
	if !s.await(ctx, func() bool {
		defer func() { hasEnded = true; cancel() }() // Right after the first look.
		return hasEnded
	}) {
		t.Error("the end was missed")
	}
}

// A reader that is about to wait when the first subscription is made must read through that. The
// subscriber must not take what wakes the reader.
func TestSubscribe_wakesAReaderThatIsAboutToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newParent()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.front.reading.Lock()
		_, _, wake, _ := s.poll(nil) // What a reader does, up to its select.
		s.front.reading.Unlock()
		f, at, err := s.Subscribe()
		if err != nil || wake == nil {
			t.Fatal("the stream has ended:", err)
		}
		go func() { _, _, _ = f.Read(ctx, &at) }()
		synctest.Wait() // The subscriber takes what there is to take, and waits.
		select {
		case <-wake:
		default:
			t.Error("the reader goes to sleep")
		}
	})
}

// A call has no stream, whatever its peer sends.
func TestSide_callSurvivesMessagesOfAStream(t *testing.T) {
	s := NewParent(&Host{}, nowhere{}, actorcontext.Call, actorcontext.About{Side: actorcontext.Parent}, actorcontext.Buffer{Size: 1, Overrun: actorcontext.OverrunDrops})
	s.m.Sent(actorcontext.Call)
	if s.Postpone(&actorcontext.Message{For: actorcontext.Yield, Seq: 1}, 2*large, nil) {
		t.Error("a value waits for a reader")
	}
	s.Withdrawn(1)
	failure := errors.New("out of order")
	s.Receive(&actorcontext.Message{Kind: actorcontext.Error, Seq: 4, Err: failure, Late: []byte("late")})
	for i, kind := range []actorcontext.Kind{actorcontext.Started, actorcontext.Yield, actorcontext.Yield, actorcontext.Stop} {
		s.Receive(&actorcontext.Message{Kind: kind, Seq: uint64(i + 1)})
	}
	if result, err := s.Outcome(t.Context()); result != nil || !errors.Is(err, failure) || s.State().State != actorcontext.Done {
		t.Errorf("got %q and %v in state %v, want only the failure", result, err, s.State().State)
	}
}
