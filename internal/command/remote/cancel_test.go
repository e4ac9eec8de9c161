package remote

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// joinAs returns a node with that name in a cluster of its own.
func joinAs(t *testing.T, name string) *cluster.Node {
	t.Helper()
	n, err := cluster.Start(t.Context(), cluster.Config{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func TestJoined_cancelsAsItsOwnNode(t *testing.T) {
	t.Parallel()
	ctx, n := testkit.Soon(t), joinAs(t, "ann")
	why := api.Why{Reason: strings.Repeat("x", 1025)} // A gateway elsewhere refuses so much.
	for _, name := range []string{"plain", "..", "a/b ?%", "/"} {
		p, err := n.Spawn(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Joined(n).CancelActor(ctx, name, false, why)
		if err != nil || !slices.Equal(got.What, []string{p.String()}) {
			t.Fatalf("%s: got %+v, %v", name, got, err)
		}
		if c, ok := errors.AsType[*cluster.Canceled](p.Wait(ctx)); !ok || c.Canceller != n.ID() {
			t.Errorf("%s: the actor has ended with %+v", name, c)
		}
	}
}

func TestJoined_endsACancelWithTheCauseOfItsContext(t *testing.T) {
	t.Parallel()
	interrupt := errors.New("interrupt")
	ctx, stop := context.WithCancelCause(t.Context())
	stop(interrupt)
	_, _, err := Joined(joinAs(t, "ann")).Batches().Cancel(ctx, batches.Ref{Text: "night"}, "", false)
	if !errors.Is(err, interrupt) {
		t.Errorf("got %v", err)
	}
}
