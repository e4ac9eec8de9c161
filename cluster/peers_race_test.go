package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
)

// D-12: two cancel an actor at once. One of them wins, and is who every task and
// every opener is told of (C-33); the other learns that there is nothing left.
// D-16: all openers are told.
func TestPeers_C33_D12_D16_twoCancelOneActor(t *testing.T) {
	t.Parallel()
	const openers = 50
	eachFabric(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		c := w.node("c")
		tasks, errs := make(chan cluster.State, openers), make(chan error, openers)
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			defer func() { tasks <- c.State() }()
			return started(ctx, c, arg)
		}))
		var up, all sync.WaitGroup
		for i := range openers {
			p := w.find([]*cluster.Node{b, c}[i%2], "actor")
			up.Add(1)
			all.Go(func() {
				_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
					up.Done()
					return idle(ctx, c)
				})
				errs <- err
			})
		}
		w.await("the openings", &up)
		returned := make(map[string]error)
		var mu sync.Mutex
		for name, p := range map[string]*cluster.Portal{"b": w.find(b, "actor"), "c": w.find(c, "actor")} {
			all.Go(func() {
				err := p.Cancel(w.ctx(), nil)
				mu.Lock()
				defer mu.Unlock()
				returned[name] = err
			})
		}
		all.Wait()
		winner, loser := "b", "c"
		if returned["b"] != nil {
			winner, loser = loser, winner
		}
		if returned[winner] != nil || !errors.Is(returned[loser], cluster.ErrNotFound) {
			w.Errorf("the cancels returned %v, want exactly one to be first", returned)
		}
		for range openers {
			if err := <-errs; told(err) != "actor canceled by "+winner {
				w.Errorf("an opener got %v, want canceled by %s", err, winner)
			}
			if s := within(w, "the end of a task", tasks); s.Canceller.Name != winner || told(s.Cause) != "actor canceled by "+winner {
				w.Errorf("a task's view: %+v, want canceled by %s", viewOf(s), winner)
			}
		}
	})
}

// D-13: I cancel the context, a third party the actor. Whoever came first is
// named: if I, it is absorbed, otherwise raised, although I asked, too.
func TestPeers_D13_mineAndAnothersInOrder(t *testing.T) {
	t.Parallel()
	for _, mineFirst := range []bool{true, false} {
		eachFabric(t, func(w *world) {
			release, canceled := make(chan struct{}), make(chan struct{})
			var served *child
			d := newDuet(w, func(ctx context.Context, c *child, arg int) (string, error) {
				served = c
				_, err := started(ctx, c, arg)
				close(canceled)
				<-release
				return "", err
			})
			third := w.find(w.node("third"), "actor")
			d.open(func(ctx context.Context, c *parent) error {
				mine := func() { c.Cancel(ctx, nil) }
				others := func() {
					if err := third.Cancel(d.shielded(ctx), nil); err != nil {
						w.Errorf("the third party's cancel: %v", err)
					}
				}
				if !mineFirst {
					mine, others = others, mine
				}
				mine()
				within(w, "the first cancel", canceled)
				others()
				w.eventually(func() error {
					if served.State().State != actorcontext.Ending {
						return errors.New("my cancel has not come")
					}
					return nil
				})
				close(release)
				_, err := c.Result(d.shielded(ctx))
				return err
			})
			if mineFirst {
				d.wantNothing()
				d.wantViews(absorbed, unwinding)
				return
			}
			const why = "actor canceled by third"
			if told(d.err) != why {
				w.Errorf("Open: %v, want %s", d.err, why)
			}
			d.wantViews(view{state: "ended", asked: true, canceller: "third", endedBy: "actor", cause: why, by: why},
				view{state: "ending", canceller: "third", endedBy: "third", cause: why})
		})
	}
}

// D-14: an actor that stops itself is its openers' canceller. D-17: the task that
// did so does not wait for itself, and ends like every other.
func TestPeers_D14_D17_actorCancelsItself(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		wish := make(chan struct{}, 1)
		granted := make(chan error, 1)
		ends := make(chan cluster.State, 4)
		var self *cluster.Portal
		self = w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			defer func() { ends <- c.State() }()
			if err := c.Started(ctx, arg); err != nil {
				return "", err
			}
			select {
			case <-wish: // One of the tasks gets it.
				granted <- self.Cancel(ctx, errOwn)
			case <-ctx.Done():
			}
			<-ctx.Done()
			return "", ctx.Err()
		}))
		var up, all sync.WaitGroup
		for i := range 4 {
			p := w.find([]*cluster.Node{a, b}[i%2], "actor")
			up.Add(1)
			all.Go(func() {
				var handle *parent
				_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
					handle = c
					up.Done()
					return idle(ctx, c)
				})
				if c, ok := err.(*cluster.Canceled); !ok || !c.Canceller.Equal(p.ID()) || c.Reason() != errOwn.Error() {
					w.Errorf("an opener got %v, want canceled by the actor itself", err)
				}
				w.wantView("an opener", handle.State(), raisedActors)
			})
		}
		w.await("the openings", &up)
		wish <- struct{}{}
		all.Wait()
		for range 4 {
			w.wantView("a task", within(w, "the end of a task", ends), view{state: "running", canceller: "actor", endedBy: "actor", cause: "actor canceled by actor"})
		}
		if err := within(w, "the actor's cancel of itself", granted); err != nil {
			w.Errorf("the actor's cancel of itself: %v", err)
		}
	})
}
