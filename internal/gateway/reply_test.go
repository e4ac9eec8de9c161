package gateway

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestReply_tellsOnlyOfAWaitThatLasts(t *testing.T) {
	for name, tt := range map[string]struct {
		idDelay, wait     time.Duration
		frames, positions int
	}{
		"a short wait":          {0, shortWait - 1, 0, 0},
		"a long wait":           {0, shortWait + 1, 1, 1},
		"the id is not delayed": {earlyHeartbeat, earlyHeartbeat + 1, 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := httptest.NewRecorder()
			to := &reply{w: w, j: &job.Job{Since: time.Now()}, kind: web.Frames, interval: time.Second, idDelay: tt.idDelay}
			to.startHeartbeats()
			to.waits(work.Waiting{Ahead: 3})
			time.Sleep(tt.wait)
			to.stopHeartbeats()
			if got := w.Body.String(); strings.Count(got, "\n") != tt.frames || strings.Count(got, `"ahead":3`) != tt.positions {
				t.Errorf("%s: the client gets %q", name, got)
			}
		})
	}
}
