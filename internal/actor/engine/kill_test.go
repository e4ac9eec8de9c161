package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/driver"
)

func TestAwaitKills_leavesHalfOfTheGraceForSending(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &Node{Host: new(driver.Host)}
		n.Cfg.CancelGrace = 2 * time.Second
		n.killing.Add(1)
		slowKill := time.AfterFunc(time.Minute, func() { n.killing.Add(-1) })
		defer slowKill.Stop()
		start := time.Now()
		n.awaitKills(t.Context())
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("the node waits %v for a slow Kill request, want 1s", waited)
		}
	})
}
