package dispatch

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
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

func TestLater_Q36RunIsNeitherStartedNorEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		failing := w.begins(a, w.add())
		stored := make(map[identity.UUID][]byte)
		for _, o := range []option{
			inGroup, withPlan(queue.Plan{ExpiresIn: time.Minute}), withPlan(queue.Plan{Delay: time.Minute}), after(failing.ID, queue.Plan{}),
			func(a *queue.Add) { a.Waiting.Unattended = time.Minute },
		} {
			id, data := w.addLater(o)
			stored[id] = data
		}
		behind, other := w.add(inGroup), w.add()
		w.newTerm()
		w.pass(2 * lostPause)
		w.takes(a, other)
		w.ask(w.ends(failing, journal.RunFailed))
		for range 3 {
			w.pass(queue.MaxWait)
		}
		w.takes(a)
		for id := range stored {
			w.expect(queue.Invalid, cancels(id))
		}
		w.ask(&queue.Add{Record: start(inGroup).Record, Waiting: queue.Waiting{Endpoint: "job", Replace: true}})
		w.ask(cancelsAll(identity.UUID{}, "alice"))
		w.pass(time.Minute)
		if w.entries[behind].IsOpen() {
			w.Error("an ordinary run has outlasted the cancel of its owner")
		}
		for id, want := range stored {
			if !bytes.Equal(store.Marshal(w.entries[id]), want) {
				w.Errorf("the stored run has changed to %+v", w.entries[id].Record.Run)
			}
			if why, _ := WhyWaits(w.entries[id], time.Now()); why == nil || !strings.Contains(why.Text, "release "+laterRelease) {
				w.Errorf("the run waits for %+v, want the release that it needs", why)
			}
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
		if e := w.entries[id]; !e.Restored || !bytes.Equal(e.Waiting.LaterOptions, laterOptions) {
			w.Errorf("the run is on hold: %v, with the options %x", e.Restored, e.Waiting.LaterOptions)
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
		for _, version := range []string{release.Previous, ""} {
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
