package queue_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// The dispatcher takes work for dead after these limits.
func TestApply_setsOnlyTheLimitsThatTheNodeEnforces(t *testing.T) {
	t.Parallel()
	all, asked := &queue.Enforcement{Leases: true, Timeouts: true, Ladder: time.Second}, &queue.Limits{LostAfter: time.Minute, Timeout: time.Hour}
	for name, c := range map[string]struct {
		enforces     *queue.Enforcement
		limits       *queue.Limits
		lost, killed time.Duration
	}{
		"both":                    {all, asked, time.Minute, time.Hour + time.Second},
		"only leases":             {&queue.Enforcement{Leases: true}, asked, time.Minute, 0},
		"a node that says none":   {nil, asked, 0, 0},
		"an entry of release 0.4": {all, nil, 0, 0},
	} {
		run := journal.Run{LostAfter: 1, KilledAfter: 1} // Those of an earlier attempt.
		c.enforces.Apply(&run, &queue.Waiting{Limits: c.limits}, new(runopt.Rules))
		if run.LostAfter != c.lost || run.KilledAfter != c.killed {
			t.Errorf("%s: the run is lost after %v, and killed after %v", name, run.LostAfter, run.KilledAfter)
		}
	}
}
