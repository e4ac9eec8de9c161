package gateway

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestReply_sendsTheIDEarlyIfAsked(t *testing.T) {
	for delay, want := range map[time.Duration]bool{0: false, earlyHeartbeat: true} {
		synctest.Test(t, func(t *testing.T) {
			w, j := httptest.NewRecorder(), &job.Job{Request: job.Request{ID: identity.New()}, Since: time.Now()}
			to := &reply{w: w, j: j, kind: web.Frames, interval: time.Second, idDelay: delay}
			to.startHeartbeats()
			time.Sleep(firstHeartbeat / 2)
			to.stopHeartbeats()
			if got := strings.Contains(w.Body.String(), j.ID.String()); got != want {
				t.Errorf("with an idDelay of %v, the answer so far is %q", delay, w.Body)
			}
		})
	}
}

func TestReply_tellsOfAWaitAtOnceIfAsked(t *testing.T) {
	for _, asks := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, j := httptest.NewRecorder(), &job.Job{Request: job.Request{ID: identity.New()}, Since: time.Now()}
			to := &reply{w: w, j: j, kind: web.Frames, interval: time.Second, tellsSteps: asks}
			to.startHeartbeats()
			to.waits(work.Waiting{})
			time.Sleep(time.Nanosecond)
			to.stopHeartbeats()
			if got := strings.Contains(w.Body.String(), j.ID.String()); got != asks {
				t.Errorf("if asking is %t, the answer so far is %q", asks, w.Body)
			}
		})
	}
}
