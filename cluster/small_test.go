package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/transport"
)

// A smallBus is a bus of a server with a small maximum payload.
type smallBus struct{ transport.Bus }

func (smallBus) MaxPayload() int { return 8 << 10 }

// H-22: an error that does not fit into a frame arrives as one that says so, and
// costs neither the context its end nor the link its life.
func TestSmallFrames_H22_errorThatDoesNotFit(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, _ *simcluster.Cluster) {
		fabric := transport.NewMemory()
		r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: "r", Bus: fabric.Attach()})
		if err != nil {
			t.Fatal(err)
		}
		start := func(name string) *cluster.Node {
			n, err := cluster.Start(t.Context(), cluster.Config{Name: name, Bus: smallBus{fabric.Attach()}})
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		a, b := start("a"), start("b")
		if _, err := a.Spawn(t.Context(), "actor", serveDouble(), block.Serve(func(context.Context, cluster.None) (none cluster.None, err error) {
			return none, errors.New(strings.Repeat("long ", 4<<10))
		})); err != nil {
			t.Fatal(err)
		}
		p, err := b.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		var remote *cluster.RemoteError
		if _, err := block.Call(t.Context(), p, cluster.None{}); !errors.As(err, &remote) || !errors.As(err, new(*cluster.TooLarge)) {
			t.Errorf("got %v, want a RemoteError that is TooLarge", err)
		}
		if got, err := double.Call(t.Context(), p, 21); got != 42 || err != nil {
			t.Errorf("afterwards: %d, %v", got, err)
		}
		if err := errors.Join(b.Close(), a.Close(), r.Close(t.Context())); err != nil {
			t.Error(err)
		}
	})
}
