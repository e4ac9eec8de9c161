package dispatch

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

const laterRelease = "99.0.0"

var laterOptions = queue.Marshal(map[int]any{1: "unknown", 2: []int{3}})

func needsRelease(least string) option { return func(a *queue.Add) { a.Waiting.MinRelease = least } }

// addLater stores a run as a later release would, and returns its id and its bytes.
func (w *world) addLater(options ...option) (identity.UUID, []byte) {
	e := w.entries[w.add(options...)]
	e.Waiting.MinRelease, e.Waiting.LaterOptions = laterRelease, laterOptions
	return e.ID(), store.Marshal(e)
}

func TestLater_Q36RunIsNotStartedButCanBeCanceled(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		awaited := w.begins(a, w.add())
		var later []identity.UUID
		for _, o := range []option{inGroup, withPlan(queue.Plan{Delay: time.Minute}), after(awaited.ID, queue.Plan{})} {
			id, _ := w.addLater(o)
			later = append(later, id)
		}
		w.add(inGroup)
		other := w.add()
		w.newTerm()
		w.pass(2 * lostPause)
		w.takes(a, other)
		w.ask(w.ends(awaited, journal.RunOK))
		w.pass(2 * time.Minute)
		w.takes(a)
		for _, id := range later {
			e := w.entries[id]
			if !e.IsWaiting() || !bytes.Equal(e.Waiting.LaterOptions, laterOptions) {
				w.Fatalf("the stored run has changed to %+v", e.Record.Run)
			}
			if why, _ := WhyWaits(e, time.Now()); why == nil || !strings.Contains(why.Text, "release "+laterRelease) {
				w.Errorf("the run waits for %+v, want the release that it needs", why)
			}
		}
		w.ask(cancels(later[1]))
		if w.entries[later[1]].IsOpen() {
			w.Error("the run has outlasted its cancel")
		}
		w.ask(cancelsAll(identity.UUID{}, "alice"))
		w.pass(time.Minute)
		if w.entries[later[0]].IsOpen() || w.entries[later[2]].IsOpen() {
			w.Error("a run has outlasted the cancel of its owner")
		}
	})
}

// A replica, a backup and a hold each decode an entry, and encode it again.
func TestLater_Q36CopyKeepsTheOptions(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		id, stored := w.addLater()
		var copied store.Entry
		w.check(store.Unmarshal(stored, &copied))
		if !bytes.Equal(store.Marshal(&copied), stored) {
			w.Errorf("the copy is %+v", copied.Waiting)
		}
		w.entries[id] = copied.Held()
		w.newTerm()
		w.ask(queue.Release{Run: id})
		w.takes(w.join("b", "job"))
		if e := w.entries[id]; !bytes.Equal(e.Waiting.LaterOptions, laterOptions) {
			w.Errorf("after a hold, the run has the options %x", e.Waiting.LaterOptions)
		}
	})
}

func TestLater_Q36RunIsRefusedUntilAllServersKnowIt(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(queue.Invalid, start(needsRelease(laterRelease)))
		w.expect(queue.Invalid, start(needsRelease("next")))
		versions := map[string]string{"new": laterRelease}
		w.cfg.Versions = func() map[string]string { return versions }
		for _, version := range []string{"0.1.0", ""} {
			versions["behind"] = version
			run := start(needsRelease(release.Version))
			if why := w.expect(queue.Invalid, run).Why; !strings.Contains(why, "behind is "+release.Describe(version)) {
				w.Errorf("the refusal %q does not name the server", why)
			}
			if w.queueState.pools.checkTemplate(run).Refusal != queue.Invalid {
				w.Error("a schedule is accepted")
			}
			w.takes(a, w.add())
		}
		versions["behind"] = release.Version
		w.takes(a, w.add(needsRelease(release.Version)))
	})
}

func TestLater_Q36ScheduleIsRefusedBeforeAnyPoolIsKnown(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(queue.Invalid, putsSchedule("s", cron.Skip, needsRelease(laterRelease)))
		w.hasCron("")
	})
}

func TestLater_anOrdinaryStartDoesNotListTheServers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Versions = func() map[string]string {
			w.Error("the servers are listed for a run that all of them know")
			return nil
		}
		w.add()
	})
}
