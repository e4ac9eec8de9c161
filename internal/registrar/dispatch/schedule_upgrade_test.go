package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/cron"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func putsExpression(text string) *queue.ScheduleRequest {
	r := putsSchedule("s", cron.Replace)
	r.Put.Cron = text
	return r
}

// inheritsSchedule starts a dispatcher on a schedule as release 0.5.0 has stored it.
func (w *world) inheritsSchedule(text string) {
	w.expect(0, putsSchedule("s", cron.Replace))
	for _, e := range w.entries {
		if e.Note != nil && e.Note.Kind == store.NoteSchedule {
			var d scheduleData
			w.check(queue.Unmarshal(e.Note.Data, &d))
			d.Cron, d.DaysAccepted = text, false
			e.Note.Data = queue.Marshal(d)
		}
	}
	w.newTerm()
}

func (w *world) scheduleWarns(want bool) {
	w.Helper()
	if reason := w.schedule().Reason; strings.Contains(reason, "warning") != want {
		w.Fatalf("the schedule has the reason %q; want a warning: %v", reason, want)
	}
}

func TestSchedule_warnsOfChangedDaysUntilTheyAreAccepted(t *testing.T) {
	const firstSunday = "0 3 1-7 * */7"
	for name, accept := range map[string]queue.Request{
		"resumed": onSchedule(queue.ResumeSchedule), "changed": putsExpression("0 3 8-14 * */7"),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.inheritsSchedule(firstSunday)
				if next := w.schedule().Next; next.UTC().Weekday() != time.Sunday {
					w.Errorf("the next tick is %v, want a Sunday", next)
				}
				w.scheduleWarns(true)
				w.expect(0, putsExpression(firstSunday))
				w.expect(0, onSchedule(queue.PauseSchedule))
				w.scheduleWarns(true)
				w.expect(0, accept)
				w.scheduleWarns(false)
				w.newTerm()
				w.scheduleWarns(false)
			})
		})
	}
}

func TestSchedule_storedTypoGoesOnTickingWithAWarning(t *testing.T) {
	inWorld(t, func(w *world) {
		w.inheritsSchedule("0 *-5 * * *")
		w.pass(time.Hour)
		w.hasTicks(1)
		w.expect(0, onSchedule(queue.ResumeSchedule))
		w.expect(queue.Invalid, putsExpression("0 *-5 * * *"))
		w.scheduleWarns(true)
		w.expect(0, putsExpression("0 */5 * * *"))
		w.scheduleWarns(false)
	})
}

func TestSchedule_getsBackTheExtrasThatAnOlderRegistrarHasDropped(t *testing.T) {
	inWorld(t, func(w *world) {
		r := putsSchedule("s", cron.Replace)
		template := &r.Put.Template.Waiting
		template.Plan = new(queue.Plan)
		template.Request = queue.Marshal(map[string]any{"Spec": map[string]any{"DeployWait": time.Minute, "RequeueOnDrain": true}})
		w.expect(0, r)
		w.newTerm()
		if got := w.schedule().Options; got.DeployWait != "1m0s" || got.RequeueOnDrain == nil {
			w.Errorf("the options are %+v, want those of the request", got)
		}
	})
}
