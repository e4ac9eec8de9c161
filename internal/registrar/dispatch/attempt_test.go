package dispatch

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestLoss_ofLargeRunsIsSpreadOverCommits(t *testing.T) {
	inWorld(t, func(w *world) {
		a, ids := w.join("a", "job"), w.addMany(3)
		w.takes(a, ids...)
		label := strings.Repeat("x", roundWritten/2)
		for _, id := range ids {
			w.run(id).Label = label
		}
		for _, want := range []int{2, 1} {
			if got := w.ask(&queue.Loss{Node: a.Node.UUID}).Count; got != want {
				w.Errorf("a commit loses %d runs, want %d", got, want)
			}
		}
		w.is(journal.RunLost, ids...)
	})
}

func TestReturn_Q3ChangesNoRunThatHasBegunOrIsUnknown(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.begins(a, w.add()).ID
		w.expect(0, returns(journal.Run{ID: identity.New(), Node: a.Node}))
		w.expect(0, returns(*w.run(id)))
		w.is(journal.RunRunning, id)
		w.takes(a)
	})
}

func TestHealth_theFailuresOfEntitiesThrottleNoHost(t *testing.T) {
	inWorld(t, func(w *world) {
		good, bad := w.joinHost(), w.joinHost()
		const runs = 5
		work := func(host identity.ActorID, state string) {
			for range runs {
				w.add(forCart("a"), checked)
			}
			given := w.ask(wantsCarts(host)).Assigned
			if len(given) != runs {
				w.Fatalf("the host gets %d runs, want %d", len(given), runs)
			}
			for _, g := range given {
				w.ask(w.ends(g.Run, state))
			}
		}
		work(good, journal.RunOK)
		work(bad, journal.RunFailed)
		work(bad, journal.RunOK)
	})
}
