package runopt_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestScheduleOptions_leaveUnsetOptionsEmpty(t *testing.T) {
	t.Parallel()
	for _, want := range []runopt.ScheduleOptions{{}, {Timeout: "10m0s"}, {Expires: "30s"}} {
		o, err := want.Parse()
		if got := o.ForSchedule(); err != nil || got != want {
			t.Errorf("%+v comes back as %+v, %v", want, got, err)
		}
	}
}

func TestScheduleOptions_nameTheWrongOption(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]runopt.ScheduleOptions{
		`retry delay "soon"`:             {RetryDelay: "soon"},
		`expires "2030-01-31T08:00:00Z"`: {Expires: "2030-01-31T08:00:00Z"},
	} {
		if _, err := s.Parse(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}

func TestCheckUniqueTicks_refusesOnlyAUniqueRunThatWouldBeReplaced(t *testing.T) {
	t.Parallel()
	if runopt.CheckUniqueTicks("report", cron.Replace) == nil {
		t.Error("a unique text is accepted with the overlap replace")
	}
	for text, overlap := range map[string]string{"": cron.Replace, "report": ""} {
		if err := runopt.CheckUniqueTicks(text, overlap); err != nil {
			t.Errorf("%q with the overlap %q: %v", text, overlap, err)
		}
	}
}
