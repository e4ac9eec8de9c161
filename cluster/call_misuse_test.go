package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

func TestServe_namesANilHandler(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		for _, e := range []cluster.Endpoint{double.Serve(nil).WithLimit(1), stream.Serve(nil).WithRetries(1)} {
			if _, err := n.Spawn(w.ctx(), "worker", e); !errors.Is(err, cluster.ErrMisuse) {
				w.Errorf("Spawn: got %v, want ErrMisuse", err)
			}
		}
		if _, err := double.Call(w.ctx(), w.spawn(n, "actor", double.Serve(nil)), 1); !strings.Contains(fmt.Sprint(err), "pass a function to Serve") {
			w.Errorf("Call: got %v, want the mistake", err)
		}
	})
}

func TestCall_onAClosedNode(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		own := w.spawn(n, "actor", serveDouble(), stream.Serve(started))
		if err := n.Close(); err != nil {
			w.Error(err)
		}
		w.forget(n)
		for _, p := range []*cluster.Portal{own, n.Named("actor"), n.Entity("room", "a")} {
			_, called := double.Call(w.ctx(), p, 1)
			_, opened := stream.Open(w.ctx(), p, 1, doesNothing)
			if !errors.Is(called, cluster.ErrClosed) || !errors.Is(opened, cluster.ErrClosed) {
				w.Errorf("%v: got %v and %v, want ErrClosed", p, called, opened)
			}
		}
	})
}
