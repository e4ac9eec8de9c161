package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
)

// feed is the endpoint of dialogs: numbers both ways.
const feed = cluster.Task[int, int, int, int, string]("feed")

type (
	feedChild  = cluster.Child[int, int, int]
	feedParent = cluster.Parent[int, int, string]
)

// A dialog is one context, which node b opens on "actor". Its actor is on
// node a, or also on b.
type dialog struct {
	child     func(ctx context.Context, c *feedChild) (string, error) // Runs once the parent's block does.
	parent    func(ctx context.Context, c *feedParent) error
	childBuf  cluster.Buffer
	parentBuf cluster.Buffer
	cfg       cluster.Config // Of both nodes.
	here      bool
}

// An ending is how both sides of a dialog ended.
type ending struct {
	ret           string
	err           error         // Of Open.
	parent, child cluster.State // In the end.
	returned      error         // What the endpoint returned.
	cause         error         // Of its ctx.
	result        error         // What a late Result returns.
	a, b          *cluster.Node
}

// run opens the dialog and waits for its end.
func (d dialog) run(w *world) (e ending) {
	w.Helper()
	if d.cfg.Buffer == (cluster.Buffer{}) {
		d.cfg.Buffer = cluster.Buffer{Size: 64} // One more is an overrun.
	}
	d.cfg.Name = "b"
	e.b = w.with(d.cfg)
	e.a = e.b
	if !d.here {
		d.cfg.Name = "a"
		e.a = w.with(d.cfg)
	}
	handles := make(chan *feedChild, 1)
	entered := make(chan struct{})
	done := make(chan struct{})
	w.spawn(e.a, "actor", serveDouble(), feed.Serve(func(ctx context.Context, c *feedChild, arg int) (ret string, err error) {
		handles <- c
		defer func() {
			e.returned, e.cause = err, context.Cause(ctx)
			close(done)
		}()
		if err := errors.Join(c.Started(ctx, arg+1), wait(ctx, entered)); err != nil {
			return "", err
		}
		return d.child(ctx, c)
	}).WithBuffer(d.childBuf))
	p := w.find(e.b, "actor")
	if d.parentBuf != (cluster.Buffer{}) {
		p = p.WithBuffer(d.parentBuf)
	}
	var handle *feedParent
	e.ret, e.err = feed.Open(w.ctx(), p, 0, func(ctx context.Context, c *feedParent, _ int) error {
		handle = c
		close(entered)
		return d.parent(ctx, c)
	})
	within(w, "the end of the endpoint", done)
	e.parent, e.child = handle.State(), (<-handles).State()
	_, e.result = handle.Result(w.ctx())
	stillServes(w, p)
	return e
}

// eachDialog runs a dialog over every fabric and within one node. It must end
// the same way everywhere (harness rule 3), and as check says.
func eachDialog(t *testing.T, begin func(w *world) dialog, check func(w *world, e ending)) {
	t.Helper()
	var setups, endings []string
	run := func(w *world, here bool) {
		d := begin(w)
		d.here = here
		e := d.run(w)
		check(w, e)
		setups, endings = append(setups, w.Name()), append(endings, e.String())
	}
	eachFabric(t, func(w *world) { run(w, false) })
	t.Run("here", func(t *testing.T) {
		defer noLeaks(t)()
		w := &world{T: t}
		defer w.close()
		run(w, true)
	})
	for i := range endings {
		if endings[i] != endings[0] {
			t.Errorf("endings differ:\n%s: %s\n%s: %s", setups[0], endings[0], setups[i], endings[i])
		}
	}
}

// String returns what is the same wherever a dialog runs.
func (e ending) String() string {
	return fmt.Sprintf("%q, %s\n\tparent: %s\n\tchild: %s, cause %s", e.ret, kindOf(e.err), summary(e.parent), summary(e.child), kindOf(e.cause))
}

func summary(s cluster.State) string {
	state := s.State
	if state == actorcontext.Draining { // As long as data is on its way.
		state = actorcontext.Done
	}
	return fmt.Sprintf("%v called=%v acked=%v canceller=%q ended-by=%q cause=%s failure=%s returned=%v",
		state, s.CancelCalled, s.CancelAcked, s.Canceller.Name, s.EndedBy.Name, kindOf(s.Cause), kindOf(s.Failure), s.Returned)
}

// kindOf says what an error is, without what is different in every run.
func kindOf(err error) string {
	switch e := err.(type) {
	case nil:
		return "none"
	case *cluster.Canceled:
		return fmt.Sprintf("canceled by %s (%s)", e.Canceller.Name, kindOf(e.Cause))
	case *cluster.RemoteError:
		return fmt.Sprintf("%s of %s", e.Type, e.Source.Name)
	case interface{ ErrorType() string }:
		return e.ErrorType()
	case interface{ Unwrap() error }:
		return kindOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		var kinds []string
		for _, part := range e.Unwrap() {
			kinds = append(kinds, kindOf(part))
		}
		return strings.Join(slices.Compact(kinds), " and ")
	}
	return err.Error()
}

// A reader is what reads a stream: an end of a context, or a Subscription.
type reader interface {
	All(ctx context.Context) iter.Seq2[int, error]
}

// collect reads to the end, which is err if it is no clean one.
func collect(ctx context.Context, r reader) (got []int, err error) {
	for v, err := range r.All(ctx) {
		if err != nil {
			return got, err
		}
		got = append(got, v)
	}
	return got, nil
}

var errEnd = errors.New("the stream has ended")

// receive reads one value.
func receive(ctx context.Context, r reader) (int, error) {
	for v, err := range r.All(ctx) {
		return v, err
	}
	return 0, errEnd
}

// A sender is an end of a context.
type sender interface {
	Send(ctx context.Context, v int) error
	CloseSend(ctx context.Context) error
}

// sendTo sends the numbers below n.
func sendTo(ctx context.Context, s sender, n int) error {
	for v := range n {
		if err := s.Send(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// below returns the numbers below n.
func below(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// wait waits until ch is closed.
func wait(ctx context.Context, ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-ch: // Which came first matters to nobody: it is there.
		return nil
	default:
		return context.Cause(ctx)
	}
}

// asleep waits until ctx is done.
func asleep(ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// isBusyOf reports whether err is an ErrBusy that the actor raised.
func isBusyOf(err error, actor string) bool {
	r, ok := err.(*fault.RemoteError)
	return ok && r.Source.Name == actor && errors.Is(err, cluster.ErrBusy)
}
