package grant

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestOrigin_reachesAnActorOnTheSameNode(t *testing.T) {
	t.Parallel()
	n, err := cluster.Start(t.Context(), cluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	const tell = cluster.Func[cluster.None, string]("tell")
	p, err := n.Spawn(t.Context(), "pool", tell.Serve(func(ctx context.Context, _ cluster.None) (string, error) {
		cluster.Current(ctx) // As a pool does.
		return work.OriginOf(ctx), nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	want := Origin{Ref: keys.Ref{Prefix: [8]byte{1, 7: 8}, NeedsLabel: true, Expires: 1 << 40}, Gateway: identity.New()}
	for i := range 2 { // The first call of a node never takes the fast path.
		text, err := tell.Call(want.Attach(t.Context()), p, cluster.None{})
		if got, _ := parseOrigin(text); got != want {
			t.Errorf("call %d: got %+v and %v, want %+v", i, got, err, want)
		}
	}
}
