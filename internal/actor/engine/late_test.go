package engine

import (
	"testing"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
)

// Whatever the peer's clock says, a delayed opening is late. After one round trip, prompt ones are not.
func TestPeerClock_needsNoCommonTime(t *testing.T) {
	for _, ahead := range []time.Duration{0, 300 * time.Millisecond, time.Hour, -time.Hour} {
		var c peerClock
		now := time.Unix(1e9, 0)
		isLate := func(delay time.Duration) bool {
			return c.isLate(now, &actorcontext.Message{Seq: uint64(now.Add(ahead - delay).UnixMilli())}, time.Second)
		}
		if !isLate(5*time.Second) || !isLate(3*time.Second) {
			t.Errorf("%v ahead: the first openings are not late", ahead)
		}
		c.asked.Store(now.UnixMilli())
		for _, pause := range []time.Duration{10 * time.Millisecond, time.Minute} {
			now = now.Add(pause)
			if isLate(time.Millisecond) {
				t.Errorf("%v ahead: a prompt opening is late after %v", ahead, pause)
			}
		}
		now = now.Add(5 * time.Second)
		if !isLate(5 * time.Second) {
			t.Errorf("%v ahead: a second delay goes unnoticed", ahead)
		}
	}
}
