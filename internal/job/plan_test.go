package job_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
)

func TestPlan_needsTheQueueAndRefusesWrongOptions(t *testing.T) {
	t.Parallel()
	if s := (job.Spec{Parent: identity.New()}); s.NeedsQueue() || s.CheckPlan() != nil {
		t.Error("a parent alone changes a run")
	}
	for want, s := range map[string]job.Spec{
		"retries":      {Retries: new(-1)},
		"retry-on":     {RetryOn: 1 << 7},
		"retry-delay":  {RetryDelay: -1},
		"delay and at": {Delay: 1, At: time.Now()},
		"at":           {At: time.Unix(1<<40, 0)},
		"expires":      {ExpiresIn: -1},
		"unique":       {Unique: "a\nb"},
		"after-any":    {AfterAny: true},
	} {
		if err := s.CheckPlan(); err == nil || !strings.HasPrefix(err.Error(), want) || !s.NeedsQueue() {
			t.Errorf("%+v gets %v, want an error about %s", s, err, want)
		}
	}
}

func TestParseExpires_takesADurationOrATimeWithItsZone(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{"2d": true, "2030-01-31T09:00:00+01:00": true, "0s": false, "-1h": false, "2030-01-31T09:00:00": false} {
		if in, at, err := job.ParseExpires(text); (err == nil) != want || want && (in > 0) != at.IsZero() {
			t.Errorf("ParseExpires(%q) = %v, %v, %v", text, in, at, err)
		}
	}
}
