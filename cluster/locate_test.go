package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An operator ends exactly one of several contexts, by the digits that node top shows, from a node that has
// no part in it. Both sides read who did it and why; the other contexts go on.
func TestCancelID_endsOneContext(t *testing.T) {
	for _, local := range []bool{false, true} {
		eachFabric(t, func(w *world) {
			a, b := w.node("a"), w.node("b")
			operator := w.node("operator")
			if local {
				b = a
			}
			ends := make(chan error, 2)
			w.spawn(a, "worker", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
				if err := c.Started(ctx, 0); err != nil {
					return "", err
				}
				<-ctx.Done()
				ends <- context.Cause(ctx)
				return "", ctx.Err()
			}))
			w.reporting(func(r *reporter) {
				open := func(within func(ctx context.Context, c *parent) error) error {
					_, err := stream.Open(b.Internal(door.Key{}).As(w.ctx(), "client", identity.New()), w.find(b, "worker"), 0, func(ctx context.Context, c *parent, _ int) error {
						return within(ctx, c)
					})
					return err
				}
				err := open(func(ctx context.Context, other *parent) error {
					var id identity.UUID
					err := open(func(ctx context.Context, c *parent) error {
						id = c.ContextID()
						canceled, err := operator.CancelID(operator.Internal(door.Key{}).As(w.ctx(), "ann", identity.New()), journal.Short(id), errors.New("too expensive"))
						if err != nil || len(canceled) != 1 || canceled[0].Context != id {
							w.Errorf("canceled %v, %v", canceled, err)
						}
						<-ctx.Done()
						return context.Cause(ctx)
					})
					const want = "canceled by ann@operator: too expensive"
					for who, err := range map[string]error{"opener": err, "worker": within(w, "the end", ends)} {
						if err == nil || err.Error() != want {
							w.Errorf("the %s reads %v", who, err)
						}
					}
					r.explains(id, func(x *journal.Explanation) error {
						if x.Canceller.Name != "ann" || x.Reason != "too expensive" || x.Opener.Name != "client" || !strings.HasPrefix(names(x.Path), ">worker") {
							return fmt.Errorf("path %s", names(x.Path))
						}
						return nil
					})
					_, err = operator.CancelID(w.ctx(), id.String(), nil)
					if !errors.Is(err, cluster.ErrNotFound) {
						w.Errorf("canceled once more: %v", err)
					}
					if ctx.Err() != nil {
						w.Errorf("the other context has ended, too: %v", context.Cause(ctx))
					}
					other.Cancel(ctx, nil)
					return nil
				})
				if err != nil {
					w.Error(err)
				}
			})
		})
	}
}

// Work that takes its time to end has been canceled once, by whoever came first.
func TestCancelID_onlyTheFirstSucceeds(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		running := make(chan struct{}, 1)
		release := make(chan struct{})
		ended := make(chan error, 1)
		w.spawn(a, "worker", cluster.Func[int, int]("wait").Serve(func(ctx context.Context, _ int) (int, error) {
			running <- struct{}{}
			<-release
			return 0, ctx.Err()
		}))
		request := identity.New()
		go func() {
			_, err := cluster.Func[int, int]("wait").Call(b.Internal(door.Key{}).As(w.ctx(), "gateway/1", request), w.find(b, "worker"), 0)
			ended <- err
		}()
		within(w, "the call", running)
		results := make(chan error, 2)
		for range 2 {
			go func() {
				_, err := a.CancelID(w.ctx(), request.String(), errOwn)
				results <- err
			}()
		}
		one, other := within(w, "a cancel", results), within(w, "the other", results)
		if (one == nil) == (other == nil) || !errors.Is(errors.Join(one, other), cluster.ErrNotFound) {
			w.Errorf("two cancels: %v, %v, want one that succeeds", one, other)
		}
		close(release)
		within(w, "the end", ended)
	})
}

// A request may do more than a registrar tells at once.
func TestCancelID_endsAllOfARequest(t *testing.T) {
	eachFabric(t, func(w *world) {
		const many = 600
		a, b := w.node("a"), w.node("b")
		running, ended := make(chan struct{}, many), make(chan error, many)
		w.spawn(a, "worker", cluster.Func[int, int]("wait").Serve(func(ctx context.Context, _ int) (int, error) {
			running <- struct{}{}
			<-ctx.Done()
			return 0, ctx.Err()
		}))
		request := identity.New()
		p, ctx := w.find(b, "worker"), b.Internal(door.Key{}).As(w.ctx(), "gateway/1", request)
		for range many {
			go func() {
				_, err := cluster.Func[int, int]("wait").Call(ctx, p, 0)
				ended <- err
			}()
		}
		for range many {
			within(w, "the call", running)
		}
		if canceled, err := b.CancelID(w.ctx(), request.String(), errOwn); err != nil || len(canceled) != many {
			w.Fatalf("canceled %d of %d: %v", len(canceled), many, err)
		}
		for range many {
			if err := within(w, "the end", ended); !errors.Is(err, context.Canceled) {
				w.Errorf("a caller got %v", err)
			}
		}
	})
}

func TestCancelID_takesActorsAndRequests(t *testing.T) {
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		call := func(ctx context.Context) error {
			_, err := cluster.Func[int, int]("wait").Call(ctx, w.find(b, "worker"), 0)
			return err
		}
		running := make(chan struct{}, 1)
		worker := w.spawn(a, "worker", cluster.Func[int, int]("wait").Serve(func(ctx context.Context, _ int) (int, error) {
			running <- struct{}{}
			<-ctx.Done()
			return 0, ctx.Err()
		}))
		request := identity.New()
		for _, id := range []identity.UUID{request, worker.ID().UUID} {
			ended := make(chan error, 1)
			go func() { ended <- call(b.Internal(door.Key{}).As(w.ctx(), "gateway/1", request)) }()
			within(w, "the call", running)
			if _, err := b.CancelID(w.ctx(), id.String()[:8], nil); !errors.Is(err, cluster.ErrNotFound) { // Whatever began in the same minute has these digits.
				w.Errorf("canceled by the first digits: %v", err)
			}
			if canceled, err := b.CancelID(w.ctx(), id.String(), errOwn); err != nil || len(canceled) != 1 {
				w.Errorf("%v, %v", canceled, err)
			}
			if err := within(w, "the end", ended); err == nil || err.Error() != "canceled by b: own failure" {
				w.Errorf("the caller got %v", err)
			}
		}
		for id, want := range map[string]error{"ffffffff": cluster.ErrNotFound, "worker": cluster.ErrMisuse, "12": cluster.ErrMisuse} {
			if _, err := b.CancelID(w.ctx(), id, nil); !errors.Is(err, want) {
				w.Errorf("%s: %v, want %v", id, err, want)
			}
		}
	})
}

// A search must stay cheap on a full node, or nobody could cancel the work that fills it. A node records the end of
// each call that it has described, so its events show which calls a search has described.
func TestLocate_describesOnlyTheWorkThatItFinds(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		const wait = cluster.Func[int, int]("wait")
		a, b := w.node("a"), w.node("b")
		running, release := make(chan struct{}), make(chan struct{})
		ended := make(chan error)
		w.spawn(a, "worker", wait.Serve(func(context.Context, int) (int, error) {
			running <- struct{}{}
			<-release
			return 0, nil
		}))
		worker := w.find(b, "worker")
		requests := map[string]identity.UUID{"ann": identity.New(), "bob": identity.New(), "eve": identity.New()}
		for owner, id := range requests {
			go func() {
				_, err := wait.Call(b.Internal(door.Key{}).As(w.ctx(), owner, id), worker, 0)
				ended <- err
			}()
			within(w, "a call", running)
		}
		if found, err := b.Internal(door.Key{}).Locate(w.ctx(), journal.Short(requests["ann"])); err != nil || len(found) != 1 {
			w.Errorf("the search for an id finds %v, %v", found, err)
		}
		if found, err := b.Internal(door.Key{}).LocateOwner(w.ctx(), "bob"); err != nil || len(found.Targets) != 1 {
			w.Errorf("the search for an owner finds %v, %v", found, err)
		}
		close(release)
		for range requests {
			if err := within(w, "the end of a call", ended); err != nil {
				w.Error(err)
			}
		}
		synctest.Wait()
		var described []string
		for _, e := range a.Internal(door.Key{}).Journal().Events() {
			if e.Kind == journal.ContextEnded {
				described = append(described, e.Peer.Name)
			}
		}
		slices.Sort(described)
		if !slices.Equal(described, []string{"ann", "bob"}) {
			w.Errorf("the node has described the calls of %q, want those of ann and bob", described)
		}
	})
}

// An answer has room for 256 contexts. Those that are already canceled must not hide the others, which would go on.
func TestCancelID_reachesMoreContextsThanAnAnswerHolds(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		const wait, calls = cluster.Func[int, int]("wait"), 600
		a, b := w.node("a"), w.node("b")
		running, release := make(chan struct{}), make(chan struct{})
		canceled := make(chan struct{}, calls)
		w.spawn(a, "worker", wait.Serve(func(ctx context.Context, _ int) (int, error) {
			running <- struct{}{}
			<-ctx.Done()
			canceled <- struct{}{}
			<-release
			return 0, ctx.Err()
		}))
		worker, request := w.find(b, "worker"), identity.New()
		var callers sync.WaitGroup
		for range calls {
			callers.Go(func() { _, _ = wait.Call(b.Internal(door.Key{}).As(w.ctx(), "ann", request), worker, 0) })
			within(w, "a call", running)
		}
		if found, err := b.Internal(door.Key{}).LocateOwner(w.ctx(), "ann"); err != nil || !found.More {
			w.Errorf("the search for the owner finds %d contexts, and no more: %v", len(found.Targets), err)
		}
		targets, err := b.CancelID(w.ctx(), request.String(), errOwn)
		synctest.Wait()
		if err != nil || len(targets) != calls || len(canceled) != calls {
			w.Errorf("the cancel names %d of %d contexts, and has reached %d: %v", len(targets), calls, len(canceled), err)
		}
		close(release)
		w.await("the end of the calls", &callers)
	})
}
