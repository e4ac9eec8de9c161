//go:build unix

package bench

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
)

// tally counts values. An empty one resets the count, and gets it.
const tally = cluster.Func[[]byte, int]("tally")

// serveTally returns an endpoint in a mailbox, as most receivers of messages have.
func serveTally() cluster.Endpoint {
	count := 0
	return new(cluster.Mailbox).Serve(tally.Serve(func(_ context.Context, v []byte) (total int, _ error) {
		if len(v) == 0 {
			total, count = count, 0
		} else {
			count++
		}
		return total, nil
	}))[0]
}

// Messages without an answer, until the last has been handled. The baseline is a stream of Tandem.
func BenchmarkSendVersusStream(b *testing.B) {
	beside(b, receive(far), func(b *testing.B) {
		defer spending(b)()
		ctx := b.Context()
		for range b.N {
			if err := tally.Send(ctx, far, value); err != nil {
				b.Fatal(err)
			}
		}
		if got, err := tally.Call(ctx, far, nil); err != nil || got != b.N {
			b.Fatalf("%d messages of %d have arrived: %v", got, b.N, err)
		}
	})
}
