package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// diskError and errQuota are a program's own errors, which the ends of a relay
// register.
type diskError struct {
	Path string
	Code int
}

func (e *diskError) Error() string { return fmt.Sprintf("disk: %s: code %d", e.Path, e.Code) }

var errQuota = errors.New("over quota")

func ownErrors() []fault.Registration {
	return []fault.Registration{fault.Type[*diskError]("test.disk"), fault.Value("test.quota", errQuota)}
}

// A relay is a series of actors, hop-1 to hop-n, each on the node after that of
// its opener. The last one fails; all others pass on what they get. The nodes
// at the ends know ownErrors, those between do not.
type relay struct {
	*world
	opener *cluster.Node
	actors []*cluster.Portal // As the opener sees them, the first one first.
	fail   func(ctx context.Context, c *child) error
	got    chan heardOf // What each passed on, the last one first.
}

// A heardOf is what came back to an actor of a relay.
type heardOf struct {
	err   error
	state cluster.State
}

// newRelay makes a relay of n actors on three nodes beside the opener's.
func newRelay(w *world, n int, fail func(ctx context.Context, c *child) error) *relay {
	w.Helper()
	r := &relay{world: w, fail: fail, got: make(chan heardOf, n)}
	r.opener = w.with(cluster.Config{Name: "opener", Errors: ownErrors()})
	between := []*cluster.Node{w.node("x"), w.node("y"), w.node("z")}
	last := w.with(cluster.Config{Name: "last", Errors: ownErrors()})
	for i := 1; i <= n; i++ {
		at := between[i%len(between)]
		if i == n {
			at = last
		}
		name := fmt.Sprintf("hop-%d", i)
		w.spawn(at, name, stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			if i == n {
				if err := meets(ctx, c); err != nil {
					return "", err
				}
				return "", r.fail(ctx, c)
			}
			return "", r.pass(ctx, at, c, i+1)
		}))
		r.actors = append(r.actors, w.find(r.opener, name))
	}
	return r
}

// pass opens the next actor, and returns what came of it.
func (r *relay) pass(ctx context.Context, at *cluster.Node, c *child, next int) error {
	p, err := at.WaitFor(ctx, fmt.Sprintf("hop-%d", next))
	if err != nil {
		return err
	}
	var down *parent
	_, err = stream.Open(ctx, p, 0, func(ctx context.Context, d *parent, first int) error {
		down = d
		if err := meets(ctx, c); err != nil {
			return err
		}
		return says(ctx, d, first)
	})
	if down != nil {
		r.got <- heardOf{err, down.State()}
	}
	return err
}

// run opens the first actor and returns the opener's end and what came back.
func (r *relay) run() (up *parent, err error) {
	_, err = stream.Open(r.ctx(), r.actors[0], 0, func(ctx context.Context, c *parent, first int) error {
		up = c
		return says(ctx, c, first)
	})
	return up, err
}

// failure runs the relay and returns the one failure that came back.
func (r *relay) failure() *cluster.RemoteError {
	r.Helper()
	_, err := r.run()
	e, ok := err.(*cluster.RemoteError)
	if !ok {
		r.Fatalf("got %v (%T), want a RemoteError", err, err)
	}
	return e
}

// path names the actors from the last of a relay of n back to the first.
func path(n int) string {
	var names []string
	for i := n; i > 0; i-- {
		names = append(names, fmt.Sprintf("hop-%d", i))
	}
	return strings.Join(names, " ")
}

func namesOf(ids []identity.ActorID) string {
	var names []string
	for _, id := range ids {
		names = append(names, id.Name)
	}
	return strings.Join(names, " ")
}
