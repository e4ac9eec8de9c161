package dispatch

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// markAsEarlier changes w as releases 0.5.0 and 0.6.0 have stored it. The first also drops the extras of the second.
func markAsEarlier(w *queue.Waiting, dropsExtras bool) {
	if w.Plan.HasExtras() {
		w.Endpoint += " (needs registrars after 0.5.0) " + hex.EncodeToString(queue.Marshal(w.Plan.Extras))
	}
	w.Endpoint += " (needs newer registrars)"
	if dropsExtras {
		w.Plan.Extras = queue.Extras{}
	}
}

var someExtras = queue.Extras{NoRequeueOnDrain: true, DeployWait: time.Minute}

// takesWithExtras sends x, which must get one run. That must be for the endpoint job, and have someExtras.
func (w *world) takesWithExtras(x *queue.Exchange) {
	w.Helper()
	assigned := w.ask(x).Assigned
	if len(assigned) != 1 || assigned[0].Waiting.Endpoint != "job" || assigned[0].Waiting.Extras() != someExtras {
		w.Errorf("the node gets %+v, want one run of job with its extras", assigned)
	}
}

func TestPlan_isStoredInPlainFields(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		stored := w.entries[w.add(withPlan(queue.Plan{Extras: someExtras}))].Waiting
		if stored.Endpoint != "job" || stored.Extras() != someExtras {
			w.Errorf("the store has %q with %+v", stored.Endpoint, stored.Plan)
		}
	})
}

func TestPlan_Q20IsCarriedOutUnlessItWasDropped(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		kept, dropped := w.add(retries(1, 0)), w.add(retries(1, 0))
		markAsEarlier(w.entries[kept].Waiting, false)
		markAsEarlier(w.entries[dropped].Waiting, false)
		w.entries[dropped].Waiting.Plan = nil
		records.UpgradeWaiting(w.entries[kept].Waiting) // As a store does.
		records.UpgradeWaiting(w.entries[dropped].Waiting)
		w.newTerm()
		w.takes(a, kept)
		w.is(journal.RunFailed, dropped)
	})
}

func TestExtras_Q20OutlastAnOlderRegistrar(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, dropsExtras := range []bool{false, true} {
			stored := w.entries[w.add(withPlan(queue.Plan{Extras: someExtras}))]
			_, want := WhyWaits(stored, time.Now())
			markAsEarlier(stored.Waiting, dropsExtras)
			records.UpgradeWaiting(stored.Waiting)
			if _, got := WhyWaits(stored, time.Now()); *got != *want {
				w.Errorf("the dispatcher is asked about %+v, want %+v", got, want)
			}
			w.newTerm()
			w.takesWithExtras(wants(a, 1))
		}
	})
}

func TestExtras_Q20ReachTheRetryOfAnEarlierRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add(withPlan(queue.Plan{Retries: new(1), Extras: someExtras})))
		for _, e := range w.entries {
			if e.IsNote(store.NoteRetryTemplate) {
				var template retryTemplate
				w.check(queue.Unmarshal(e.Note.Data, &template))
				markAsEarlier(template.Waiting, true)
				e.Note.Data = queue.Marshal(template)
			}
		}
		w.newTerm()
		w.ask(w.ends(run, journal.RunFailed))
		w.pass(time.Hour)
		w.takesWithExtras(wants(a, 1))
	})
}
