package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

func putsExpression(text string) *queue.ScheduleRequest {
	r := putsSchedule("s", cron.Replace)
	r.Put.Cron = text
	return r
}

// inheritsSchedule starts a dispatcher on a schedule as release 0.5.0 has stored it.
func (w *world) inheritsSchedule(text string) {
	w.expect(0, putsSchedule("s", cron.Replace))
	w.storesExpression(text)
}

// storesExpression starts a dispatcher on the stored schedule, with an expression that an earlier release has accepted.
func (w *world) storesExpression(text string) {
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

func TestSchedule_keepsItsDaysUntilTheNewOnesAreAccepted(t *testing.T) {
	const firstSunday = "0 3 1-7 * */7"
	for name, accept := range map[string]queue.Request{
		"resumed": onSchedule(queue.ResumeSchedule), "changed": putsExpression("0 3 8-14 * */7"),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.inheritsSchedule(firstSunday)
				// The clock starts on Saturday, January 1.
				if next := w.schedule().Next; next.UTC().Weekday() != time.Saturday {
					w.Errorf("the next tick is %v, want the Saturday of release 0.5.0", next)
				}
				w.scheduleWarns(true)
				w.expect(0, putsExpression(firstSunday))
				w.expect(0, onSchedule(queue.PauseSchedule))
				w.scheduleWarns(true)
				w.expect(0, accept)
				w.scheduleWarns(false)
				w.newTerm()
				w.scheduleWarns(false)
				w.expect(0, onSchedule(queue.ResumeSchedule))
				if next := w.schedule().Next; next.UTC().Weekday() != time.Sunday {
					w.Errorf("the next tick is %v, want a Sunday", next)
				}
			})
		})
	}
}

// reportsSchedule checks what tandem check says. An empty text stands for nothing.
func (w *world) reportsSchedule(want string) {
	w.Helper()
	got := w.status().Problems()
	if len(got) != min(1, len(want)) || !strings.Contains(strings.Join(got, ""), want) {
		w.Fatalf("the problems are %q, want %q", got, want)
	}
}

func TestSchedule_storedTypoGoesOnTickingWithAWarning(t *testing.T) {
	for _, typo := range []string{"0 *-5 * * *", "0 0, * * * *", "0 0 * * ? *"} {
		t.Run(typo, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.inheritsSchedule(typo)
				w.pass(time.Hour)
				w.hasTicks(1)
				w.expect(0, onSchedule(queue.ResumeSchedule))
				w.expect(0, putsExpression(typo)) // As a program does at each start.
				w.expect(queue.Invalid, putsExpression("0 9, 17 * * *"))
				w.scheduleWarns(true)
				w.reportsSchedule("the schedule s of alice needs review: it ticks as before")
				w.expect(0, putsExpression("0 */5 * * *"))
				w.scheduleWarns(false)
				w.reportsSchedule("")
				w.expect(queue.Invalid, putsExpression(typo))
			})
		})
	}
}

func TestSchedule_declaredTypoIsRefusedAndReported(t *testing.T) {
	const typo, meant = "0 9, 17 * * *", "0 9,17 * * *"
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		declare := func(text, want string) {
			w.Helper()
			w.declaresCron(a, text)
			w.declaresCron(b, text)
			w.hasCron(want)
		}
		declare(typo, "")
		w.reportsSchedule("it does not tick")
		declare(meant, meant)
		w.reportsSchedule("")
		declare(typo, meant)
		w.reportsSchedule("it keeps its earlier expression")
		w.leave(a)
		w.leave(b)
		w.newTerm()
		w.reportsSchedule("")
	})
}

func TestSchedule_declaredTypoGoesOnIfItIsStored(t *testing.T) {
	const typo = "0 *-5 * * *"
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresCron(a, "@hourly")
		w.hasCron("@hourly")
		w.storesExpression(typo)
		w.declaresCron(a, typo)
		w.hasCron(typo)
		w.reportsSchedule("it ticks as before")
		if w.schedule().Next.IsZero() {
			w.Error("the schedule has no next tick")
		}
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
