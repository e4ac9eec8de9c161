package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestAnswerTimeout_isLongerOnlyWhileHeartbeatsArrive(t *testing.T) {
	t.Parallel()
	for beats, want := range map[time.Duration]time.Duration{-time.Second: shortWait, time.Second: time.Second + slowBeat, time.Hour: maxWait} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			h := new(History)
			h.nodes.all = make(map[identity.NodeID]*node)
			h.cfg.HeardAt = func(identity.NodeID) time.Time { return began.Add(min(time.Since(began), beats)) }
			ctx, stop := h.withAnswerTimeout(t.Context(), identity.NodeID{}, shortWait)
			defer stop()
			<-ctx.Done()
			if got := time.Since(began); got != want {
				t.Errorf("with heartbeats for %v, the question ends after %v, want %v", beats, got, want)
			}
		})
	}
}
