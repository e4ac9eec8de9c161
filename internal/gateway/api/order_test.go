package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestProblemOfJob_saysWhyTheQueueHasFailed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err                   error
		status                int
		code, hint            string
		mayExist, isRetryable bool
	}{
		{queue.ErrNoQueue, 501, "no-queue", "start a server", false, false},
		{&queue.RefusedError{Refusal: queue.Full}, 429, "busy", "fewer runs", false, true},
		{&queue.RefusedError{Refusal: queue.NotAllowed}, 403, "not-allowed", "", false, false},
		{queue.ErrNoDispatcher, 503, "no-dispatcher", "tandem check", false, true},
		{&runs.UnconfirmedError{Err: queue.ErrNoDispatcher}, 502, "link-lost", "before you start it again", true, false},
	} {
		end := job.Ended(job.Spec{Unattended: runs.Forever}, fmt.Errorf("queue: %w", tt.err), tt.mayExist)
		p := ProblemOfJob(t.Context(), &end)
		if p.Status != tt.status || p.Code != tt.code || !strings.Contains(p.Hint, tt.hint) || p.IsRefusal() == tt.mayExist || (p.RetryAfter > 0) != tt.isRetryable {
			t.Errorf("%+v: the problem is %+v", tt, *p)
		}
	}
}
