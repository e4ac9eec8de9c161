package journal

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal/internal/blocks"
)

func TestRing_packingLosesNothing(t *testing.T) {
	const size = 3*blocks.Size + 10
	packed, plain := NewRing[Event](size, blocks.Size), NewRing[Event](size, blocks.Size)
	times := []time.Time{{}, time.Unix(1e9, 123_456_789).UTC(), time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	for i := range 5 * size {
		node := identity.NodeID{Name: fmt.Sprint("node-", i), UUID: identity.New()}
		e := Event{
			Seq: uint64(i), Time: times[i%len(times)], Kind: ActorCanceled, Node: node, Actor: identity.ActorID{Name: "a", UUID: identity.New(), Node: node},
			Reason: "not UTF-8: \xff", Wave: identity.New(), TookMS: 0.1, Trace: TraceID{1},
		}
		packed.Add(&e, i%5 == 0)
		plain.Add(&e, i%5 == 0)
		if i%300 == 0 {
			packed.pack(packEvents)
			packed.pack(packEvents)
		}
		if i%size == size-1 && !slices.Equal(packed.All(), plain.All()) {
			t.Fatalf("after %d events, a ring that is packed differs from one that is not", i+1)
		}
	}
	for _, want := range []int{size, size % blocks.Size} { // All has just used every block.
		packed.pack(packEvents)
		packed.Since(packed.Last(), 1)
		got := 0
		for _, b := range packed.parts[0].Blocks {
			got += len(b.Values)
		}
		if got != want {
			t.Errorf("%d events are not compressed, want %d", got, want)
		}
	}
}
