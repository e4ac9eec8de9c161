package history

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestCancels_areListedOnceAndOutlastTheirRegistrars(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		term := w.lead(all)
		waiting := waitingRun()
		waiting.Waiting = nil
		run := &waiting.Record.Run
		run.State, run.Ended = journal.RunCanceled, time.Now()
		run.Canceller, run.Reason = identity.ActorID{Name: "omar", UUID: identity.New()}, "typo"
		w.check(summarizedTerm{term, all[0].cancelList}.Commit(w.Context(), entries(waiting)))
		term.Close()
		ended := run.Event()
		ended.Actor, ended.Wave = identity.ActorID{Name: "bob", UUID: identity.New()}, identity.New()
		for _, r := range all {
			r.AddEvent(&ended)
		}
		check := func(r *registrar) {
			for owner, want := range map[string]string{"": "omar typo 2;", "alice": "omar typo 1;", "bob": "omar typo 1;", "eve": ""} {
				testkit.Eventually(w, fmt.Sprintf("the list %q for the owner %q", want, owner), func() bool {
					list, _, err := r.Cancels(owner, 10)
					got := ""
					for _, s := range list {
						got += fmt.Sprintf("%s %s %d;", s.Canceller.Name, s.Reason, s.OnNodes+s.Waiting)
					}
					return err == nil && got == want
				})
			}
		}
		check(all[1])
		restarted := w.registrar(all[0].cfg.Self.Name, all[0].cfg.Store.Dir)
		check(restarted)
		stored, err := restarted.entries.Events(w.Context(), listID("").String(), 1)
		if err != nil || len(stored) != 1 || !stored[0].IsRoutine() {
			w.Errorf("got %+v, %v; want an entry that a full store evicts before runs", stored, err)
		}
		if events, _ := restarted.Events(listID("").String()); len(events) > 0 {
			w.Errorf("explanations get %+v", events)
		}
	})
}

func TestCancels_listsTheNotesOfAnotherRegistrar(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		summary := cancels.Summary{Time: time.Now(), Reason: "typo", Waiting: 1}
		data, err := json.Marshal(summary)
		w.check(err)
		call := &journal.RunRecord{Run: journal.Run{ID: identity.New(), By: "bob", State: journal.RunFailed, Call: true}}
		w.check(all[0].entries.Write(w.Context(), entries(store.SummaryEntry(listID(""), summary.Time, data), store.CallEntry(call))))
		if list, _, err := all[1].Cancels("", 10); err != nil || len(list) != 1 || list[0].Reason != "typo" {
			w.Errorf("the cancels are %+v, %v", list, err)
		}
		if events, _ := all[1].Events(listID("").String()); len(events) > 0 {
			w.Errorf("explanations get %+v", events)
		}
		if got, err := all[1].ReadRecord(queue.CallID(call.Run.ID)); got == nil || got.Run.ID != call.Run.ID {
			w.Errorf("the record of the call is %+v, %v", got, err)
		}
	})
}
