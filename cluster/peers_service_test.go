package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

// A service spawns actors on request: client, on one node, opens a context with
// spawn_server, on another, which owns little_bro as long as that is open.
// Client and root talk with little_bro.
type service struct {
	*world
	root           *cluster.Node
	client         *cluster.Portal
	up             *parent            // Root's context with client.
	down           *parent            // Client's with spawn_server.
	server, served chan cluster.State // Of spawn_server's task; of little_bro's.
	clientErr      chan error
}

// newService sets it up. Little_bro fails at the message failAt, if that is not
// 0; client passes on its own cancel as pass says.
func newService(w *world, failAt int, pass func(ctx context.Context, err error) error) *service {
	s := &service{world: w, root: w.node("root"), server: make(chan cluster.State, 1), served: make(chan cluster.State, 2), clientErr: make(chan error, 1)}
	n1, n2 := w.node("n1"), w.node("n2")
	bro := count.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		defer func() { s.served <- c.State() }()
		err, n := c.Started(ctx, arg), 0
		for _, e := range c.All(ctx) {
			if n++; n == failAt {
				return "", errOwn
			}
			err = errors.Join(err, e)
			if err == nil {
				err = c.Send(ctx, n)
			}
		}
		return "", err
	})
	w.spawn(n2, "spawn_server", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		defer func() { s.server <- c.State() }()
		return "", n2.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
			if _, err := nursery.Spawn(ctx, "little_bro", bro); err != nil {
				return err
			}
			if err := c.Started(ctx, arg); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		})
	}))
	w.spawn(n1, "client", stream.Serve(func(ctx context.Context, c *child, arg int) (_ string, err error) {
		defer func() { s.clientErr <- err }()
		_, err = stream.Open(ctx, w.find(n1, "spawn_server"), 1, func(ctx context.Context, down *parent, _ int) error {
			s.down = down
			if err := c.Started(ctx, arg); err != nil {
				return err
			}
			if err := hundred(ctx, w.find(n1, "little_bro")); err != nil {
				return err
			}
			<-ctx.Done()
			return pass(ctx, ctx.Err())
		})
		return "", err
	}))
	s.client = w.find(s.root, "client")
	return s
}

// hundred is a dialog of a hundred messages and their echoes.
func hundred(ctx context.Context, p *cluster.Portal) error {
	_, err := count.Open(ctx, p, 0, func(ctx context.Context, c *parent, _ int) error {
		for i := range 100 {
			if err := c.Send(ctx, "x"); err != nil {
				return err
			}
			for n, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				if n != i+1 {
					return fmt.Errorf("echo %d of message %d", n, i+1)
				}
				break
			}
		}
		return nil
	})
	return err
}

// wantGone checks that nobody finds little_bro, and that its tasks have ended.
func (s *service) wantGone() {
	s.Helper()
	if _, err := s.root.Find(s.ctx(), "little_bro"); !errors.Is(err, cluster.ErrNotFound) {
		s.Errorf("find little_bro: %v, want ErrNotFound", err)
	}
}

// D-09: a remote spawn service, ended by root's cancel of its client, whether
// that returns its cancel as it is, or as its own.
func TestPeers_D09_remoteSpawnService(t *testing.T) {
	t.Parallel()
	for name, pass := range map[string]func(ctx context.Context, err error) error{
		"returns":   func(context.Context, error) error { return nil },
		"re-raises": func(ctx context.Context, _ error) error { return context.Cause(ctx) },
		"wraps":     func(_ context.Context, err error) error { return fmt.Errorf("client: %w", err) },
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				s := newService(w, 0, pass)
				var result error
				_, err := stream.Open(w.ctx(), s.client, 1, func(ctx context.Context, c *parent, _ int) error {
					s.up = c
					p, err := s.root.WaitFor(ctx, "little_bro")
					if err != nil {
						return err
					}
					if err := errors.Join(hundred(ctx, p), within(w, "client's dialog", s.dialogs())); err != nil {
						return err
					}
					c.Cancel(ctx, nil)
					_, result = c.Result(w.ctx())
					return nil
				})
				if err != nil || told(result) != "client canceled by root" {
					w.Errorf("root: %v, result %v, want the cancel as a value", err, result)
				}
				const mine = "client canceled by root"
				w.wantView("root's context with client", s.up.State(), view{state: "ended", asked: true, acked: true, canceller: "root", endedBy: "root", cause: mine, by: mine})
				const clients = "spawn_server canceled by client"
				w.wantView("client's context with spawn_server", s.down.State(), view{state: "ended", asked: true, acked: true, canceller: "client", endedBy: "client", cause: clients, by: clients})
				w.wantView("spawn_server's task", within(w, "its end", s.server), view{state: "ending", canceller: "client", endedBy: "client", cause: clients})
				s.wantGone()
			})
		})
	}
}

// dialogs returns a channel that gets a nil when both dialogs have ended.
func (s *service) dialogs() <-chan error {
	both := make(chan error, 1)
	go func() {
		<-s.served
		<-s.served
		both <- nil
	}()
	return both
}

// D-10: little_bro fails in the middle: root is told whose failure it was, and
// through whom, and nothing of the service is left.
func TestPeers_D10_spawnedActorFails(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		s := newService(w, 50, func(_ context.Context, err error) error { return err })
		var result error
		_, err := stream.Open(w.ctx(), s.client, 1, func(ctx context.Context, c *parent, _ int) error {
			s.up = c
			_, result = c.Result(w.ctx())
			return result
		})
		r, ok := result.(*cluster.RemoteError)
		if !ok || r.Message != errOwn.Error() || fmt.Sprint(r.Path) != "[little_bro@n2 client@n1]" || !errors.Is(err, result) || r.Source.Name != "little_bro" {
			w.Errorf("root's wait: %v (%+v), Open: %v, want little_bro's failure by client", result, r, err)
		}
		why := "little_bro: " + errOwn.Error()
		w.wantView("root's context with client", s.up.State(), view{state: "ended", endedBy: "client", cause: why, by: why})
		const clients = "spawn_server canceled by client"
		w.wantView("client's context with spawn_server", s.down.State(), view{state: "ended", asked: true, acked: true, canceller: "client", endedBy: "client", cause: clients, by: clients})
		if c, ok := within(w, "spawn_server's end", s.server).Cause.(*cluster.Canceled); !ok || !errors.As(c, new(*cluster.RemoteError)) {
			w.Errorf("spawn_server's cause: %v, want little_bro's failure in it", c)
		}
		s.wantGone()
	})
}

// D-11, C-24: a failure before the start beats the ack of the cancel that it
// makes in the child's own context with another.
func TestPeers_C24_D11_failureBeforeStartedBeatsANestedAck(t *testing.T) {
	t.Parallel()
	const errorer = cluster.Task[int, any, string, int, string]("errorer")
	for name, fail := range map[string]struct {
		first any
		err   error
		text  string
	}{
		"cannot be encoded": {first: func() {}, text: "first value"},
		"fails":             {err: errOwn, text: errOwn.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				root := w.node("root")
				n1 := w.node("n1")
				n2 := w.node("n2")
				slept := make(chan cluster.State, 1)
				w.spawn(n2, "sleeper", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
					defer func() { slept <- c.State() }()
					return started(ctx, c, arg)
				}))
				var nested *parent
				w.spawn(n1, "errorer", errorer.Serve(func(ctx context.Context, c *cluster.Child[any, string, int], _ int) (string, error) {
					return stream.Open(ctx, w.find(n1, "sleeper"), 1, func(ctx context.Context, down *parent, _ int) (err error) {
						nested = down
						defer func() {
							down.Cancel(ctx, nil)
							_, canceled := down.Result(context.WithoutCancel(ctx))
							err = errors.Join(err, canceled)
						}()
						if fail.err != nil {
							return fail.err
						}
						return errors.Join(down.Send(ctx, "x"), c.Started(ctx, fail.first))
					})
				}))
				_, err := errorer.Open(w.ctx(), w.find(root, "errorer"), 1, func(context.Context, *cluster.Parent[string, int, string], any) error {
					w.Error("root entered its block")
					return nil
				})
				r, ok := errors.AsType[*cluster.RemoteError](err)
				if !ok || r.Source.Name != "errorer" || errors.Is(err, context.Canceled) || (fail.err == nil) != errors.As(err, new(*cluster.BadMessage)) {
					w.Errorf("root's entry: %v (%+v), want errorer's own failure", err, r)
				}
				const why = "sleeper canceled by errorer"
				w.wantView("the nested context", nested.State(), view{state: "ended", asked: true, acked: true, canceller: "errorer", endedBy: "errorer", cause: why, by: why})
				if s := within(w, "the end of sleeper", slept); s.Canceller.Name != "errorer" {
					w.Errorf("sleeper's view: %+v", viewOf(s))
				}
			})
		})
	}
}

// D-15, K-08: a peer that ends because its own child failed says so to all its
// openers: each that it serves with that failure gets it by way of the peer; when
// the peer takes itself down, all get its cancel with the failure as the cause.
func TestPeers_D15_peerFailsWithItsChild(t *testing.T) {
	t.Parallel()
	const openers = 5
	for _, stops := range []bool{true, false} {
		eachFabric(t, func(w *world) {
			n1, n2 := w.node("n1"), w.node("n2")
			var up, all sync.WaitGroup
			fail := make(chan struct{})
			w.spawn(n2, "g", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
				err := c.Started(ctx, arg)
				<-fail
				return "", errors.Join(err, errOwn)
			}))
			var once sync.Once
			w.spawn(n1, "x", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
				_, err := stream.Open(ctx, w.find(n1, "g"), 1, func(ctx context.Context, down *parent, _ int) error {
					return errors.Join(c.Started(ctx, arg), idle(ctx, down))
				})
				if !stops {
					return "", err
				}
				once.Do(func() {
					if e := w.find(n1, "x").Cancel(ctx, err); e != nil {
						w.Errorf("x's cancel of itself: %v", e)
					}
				})
				<-ctx.Done()
				return "", ctx.Err()
			}))
			for i := range openers {
				p := w.find(w.node(fmt.Sprint("o", i)), "x")
				up.Add(1)
				all.Go(func() {
					_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
						up.Done()
						return idle(ctx, c)
					})
					r, ok := errors.AsType[*cluster.RemoteError](err)
					if !ok || r.Source.Name != "g" || r.Message != errOwn.Error() || fmt.Sprint(r.Path) != "[g@n2 x@n1]" && !stops {
						w.Errorf("an opener got %v (%+v), want g's failure in it", err, r)
					}
					if c, ok := err.(*cluster.Canceled); ok != stops || ok && !c.Canceller.Equal(p.ID()) {
						w.Errorf("an opener got %v (%T), x stops itself: %v", err, err, stops)
					}
				})
			}
			w.await("the openings", &up)
			close(fail)
			all.Wait()
		})
	}
}
