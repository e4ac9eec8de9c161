package queue_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestScheduleFilter_selectsByAllOfItsFields(t *testing.T) {
	t.Parallel()
	all := []queue.ScheduleState{
		{ScheduleKey: queue.ScheduleKey{Name: "nightly-Report"}, Failures: 2},
		{ScheduleKey: queue.ScheduleKey{Name: "nightly-backup"}, Reason: "the queue is full"},
		{ScheduleKey: queue.ScheduleKey{Name: "report"}, Reason: "paused by bob", Paused: true, Failures: 2},
	}
	for filter, want := range map[queue.ScheduleFilter]string{
		{}:                      "nightly-Report nightly-backup report",
		{Words: "report NIGHT"}: "nightly-Report",
		{Name: "report"}:        "report",
		{Failing: true}:         "nightly-Report",
		{Troubled: true}:        "nightly-backup",
	} {
		var names []string
		for i := range all {
			if filter.Selects(&all[i]) {
				names = append(names, all[i].Name)
			}
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%+v selects %q, want %q", filter, got, want)
		}
	}
}
