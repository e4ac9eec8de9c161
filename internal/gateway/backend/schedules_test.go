package backend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestPlainSchedule_reportsADurationThatItCannotRead(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]runopt.ScheduleOptions{
		"<nil>": {}, "retry delay": {RetryDelay: "soon"}, "timeout": {Timeout: "soon"}, "lost after": {LostAfter: "soon"},
	} {
		if _, err := plainSchedule(&queue.ScheduleState{Options: o}); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %s", o, err, want)
		}
	}
}
