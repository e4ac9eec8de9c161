package dispatch

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestCancel_Q15IsNamedIfItCrossesTheEndOfAnAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		a, omar := w.join("a", "job"), identity.ActorID{Name: "omar", UUID: identity.New()}
		for ended, want := range map[string]string{
			journal.RunFailed: journal.RunCanceled, journal.RunDeadline: journal.RunDeadline, journal.RunLost: journal.RunLost, journal.RunOK: journal.RunOK,
		} {
			run := w.begins(a, w.add(retries(1, 0)))
			w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Run: run.ID, By: omar, Reason: "wrong address"}})
			w.newTerm()
			x := w.ends(run, ended)
			x.Ended[0].Details = []byte(`{"message":"the mail server is busy","stack":"main.go:7"}`)
			told := w.ask(x).Crossed
			w.is(want, run.ID)
			isNamed := ended != journal.RunOK
			if got := w.run(run.ID); (got.Canceller == omar) != isNamed || (len(told) == 1) != isNamed {
				w.Errorf("after %s, the run is %+v, and its node is told %+v", ended, got, told)
			}
			details := string(w.entries[run.ID].Record.Details)
			if ended == journal.RunFailed && (strings.Contains(details, `"message"`) || !strings.Contains(details, "main.go:7")) {
				w.Errorf("the details are %s", details)
			}
		}
	})
}
