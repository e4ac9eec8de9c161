package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// E-24: actors subscribe to topics of a publisher, and one changes its topic
// again and again; the user's interrupt, or deadline, ends the whole tree, and is
// what the user gets.
func TestSubscribe_E24_dynamicTopics(t *testing.T) {
	eachFabric(t, func(w *world) {
		scope, interrupt := context.WithCancelCause(w.ctx())
		topics(scope, w, func(flips <-chan struct{}) {
			for range 5 {
				within(w, "a change of topic", flips)
			}
			interrupt(errOwn)
		})
	})
	t.Run("deadline", func(t *testing.T) {
		inBubble(t, func(w *world) {
			scope, cancel := context.WithTimeoutCause(w.ctx(), time.Second, errOwn)
			defer cancel()
			topics(scope, w, func(flips <-chan struct{}) {
				for range 5 {
					within(w, "a change of topic", flips)
				}
			})
		})
	})
}

// topics runs the tree in scope, which ends because of errOwn. act gets a value
// whenever the topic has changed and items of the new one have come.
func topics(scope context.Context, w *world, act func(flips <-chan struct{})) {
	w.Helper()
	root, publisher := w.node("root"), w.node("publisher")
	w.spawn(publisher, "publisher", feed.Serve(publish))
	flips := make(chan struct{}, 1)
	ups := make(chan struct{}, runtime.NumCPU()+1)
	ends := make(chan error, runtime.NumCPU()+1)
	var wg sync.WaitGroup
	for i := range runtime.NumCPU() + 1 {
		name := fmt.Sprint("subscriber", i)
		n := w.node(name)
		w.spawn(n, name, feed.Serve(func(ctx context.Context, c *feedChild, flip int) (string, error) {
			p, err := n.WaitFor(ctx, "publisher")
			if err != nil {
				return "", err
			}
			_, err = feed.Open(ctx, p, i%2, func(ctx context.Context, up *feedParent, _ int) error {
				if err := c.Started(ctx, 0); err != nil {
					return err
				}
				ups <- struct{}{}
				return follow(ctx, w, up, i%2, flip == 1, flips)
			})
			ends <- err
			return "", err
		}))
		wg.Go(func() {
			_, err := feed.Open(scope, w.find(root, name), map[bool]int{true: 1}[i == 0], func(ctx context.Context, _ *feedParent, _ int) error { return asleep(ctx) })
			if err != errOwn && err != context.DeadlineExceeded { // Which is noticed first.
				w.Errorf("the user of %s got %v, want the own cause", name, err)
			}
		})
	}
	for range cap(ups) {
		within(w, "a subscriber", ups) // Who has not begun would not end.
	}
	act(flips)
	wg.Wait()
	for range cap(ends) {
		err := within(w, "the end of a subscriber", ends)
		if _, limited := scope.Deadline(); limited && errors.Is(err, context.DeadlineExceeded) {
			continue // The deadline has traveled.
		}
		if c, ok := errors.AsType[*cluster.Canceled](err); !ok || !c.Canceller.Equal(root.ID()) || c.Reason() != errOwn.Error() {
			w.Errorf("a subscriber ended with %v, want root's cancel", err)
		}
	}
}

// publish sends odd numbers or even ones, whichever its parent asked for last.
func publish(ctx context.Context, c *feedChild, topic int) (string, error) {
	if err := c.Started(ctx, 0); err != nil {
		return "", err
	}
	asked := make(chan int)
	var wg sync.WaitGroup
	wg.Go(func() {
		for topic, err := range c.All(ctx) {
			if err != nil {
				return
			}
			select {
			case asked <- topic:
			case <-ctx.Done():
			}
		}
	})
	defer wg.Wait()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i += 2 {
		select {
		case topic = <-asked:
		case <-tick.C:
			if err := c.Send(ctx, i+topic); err != nil {
				return "", err
			}
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// follow reads items of a topic, and if it flips, asks for the other one as soon
// as it has got three.
func follow(ctx context.Context, w *world, up *feedParent, topic int, flip bool, flips chan<- struct{}) error {
	got := 0
	for v, err := range up.All(ctx) {
		switch {
		case err != nil:
			return err
		case v%2 == topic:
			got++
		case !flip || got > 0:
			w.Errorf("got %d behind %d items of topic %d", v, got, topic)
		}
		if !flip || got < 3 {
			continue
		}
		select {
		case flips <- struct{}{}:
		default: // Enough of them wait.
		}
		topic, got = 1-topic, 0
		if err := up.Send(ctx, topic); err != nil {
			return err
		}
	}
	return errEnd
}
