package cluster_test

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

// Only the goroutine differs, and only for a caller on the same node.
func TestInline_isAnOrdinaryCall(t *testing.T) {
	const stack = cluster.Func[string, string]("stack")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stack.Serve(func(_ context.Context, do string) (string, error) {
			switch do {
			case "panic":
				panic("out of order")
			case "fail":
				return "", errors.New("out of order")
			}
			return string(debug.Stack()), nil
		}).Inline())
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			for _, do := range []string{"panic", "fail"} {
				if _, err := stack.Call(w.ctx(), p, do); !errors.As(err, new(*cluster.RemoteError)) || !strings.Contains(err.Error(), "out of order") {
					w.Errorf("%s: %v, want the endpoint's failure", do, err)
				}
			}
			if got, err := stack.Call(w.ctx(), p, ""); err != nil || strings.Contains(got, "testing.tRunner") != (n == a) {
				w.Errorf("called on its own node: %v; it ran on %s, with error %v", n == a, got, err)
			}
		}
		if _, err := a.Spawn(w.ctx(), "task", stream.Serve(started).Inline()); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("an inline task: %v, want ErrMisuse", err)
		}
	})
}
