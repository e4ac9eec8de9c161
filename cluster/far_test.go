package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// With default settings, actors are found and calls work at 400 ms of round trip, at 10 % loss, and
// at both. Each call runs once.
func TestCall_overLongAndLossyLinks(t *testing.T) {
	t.Parallel()
	const measure = cluster.Func[[]byte, int]("measure")
	for _, f := range []simcluster.Fault{{Delay: 200 * time.Millisecond}, {Delay: time.Millisecond, Drop: 0.1}, {Delay: 200 * time.Millisecond, Drop: 0.1}} {
		t.Run(fmt.Sprint(f.Delay, ",", f.Drop), func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
				c.FaultAll(f)
				defer c.Heal()
				a, b := c.Node("a"), c.Node("b")
				total := 0
				if _, err := b.Spawn(t.Context(), "actor", measure.Serve(func(_ context.Context, arg []byte) (int, error) {
					total += len(arg)
					return total, nil
				})); err != nil {
					t.Fatal(err)
				}
				want := 0
				for i := range 21 { // Arguments of up to 1 MiB.
					p, err := a.Find(t.Context(), "actor")
					if err != nil {
						t.Fatal(err)
					}
					want += 1 << i
					if got, err := measure.Call(t.Context(), p, make([]byte, 1<<i)); got != want || err != nil {
						t.Fatalf("call %d = %d, %v, want %d", i, got, err, want)
					}
				}
			})
		})
	}
}
