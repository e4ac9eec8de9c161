package store

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

func keptCancel() *Entry {
	return &Entry{KeptCancel: &records.KeptCancel{Cancel: queue.Cancel{ID: idAt(time.Now()), Owner: "alice"}, Node: nodeA}}
}

// lifeOf returns the entries of an attempt that is assigned as e, and gets a cancel and a kill before or after its begin.
func lifeOf(e *Entry, isCanceledEarly bool) []*Entry {
	step := func(moves int, state string, c *queue.Cancel) *Entry {
		return changed(e, func(e *Entry, r *journal.Run) {
			r.Moves = r.Moves + moves
			r.State = state
			e.Cancel = c
		})
	}
	cancel, kill := &queue.Cancel{Reason: "why"}, &queue.Cancel{Reason: "why", Kill: true}
	all := []*Entry{e}
	if isCanceledEarly {
		all = append(all, step(queue.CancelVersionStep, journal.RunQueued, cancel), step(queue.CancelVersionStep, journal.RunQueued, kill))
	} else {
		all = append(all, step(queue.ReportVersionStep, journal.RunRunning, nil), step(queue.ReportVersionStep, journal.RunRunning, cancel))
	}
	killed := step(queue.ReportVersionStep, journal.RunRunning, kill)
	overdue := changed(killed, func(_ *Entry, r *journal.Run) { r.IsOverdue = true })
	return append(all, killed, overdue, step(queue.ReportVersionStep, journal.RunCanceled, nil))
}

func TestVersion_W11_risesWithACancelAndWithAKill(t *testing.T) {
	t.Parallel()
	given := changed(waiting(1), func(_ *Entry, r *journal.Run) {
		r.Node = nodeA
		r.To = nodeA
		r.Moves = 1
	})
	for _, life := range [][]*Entry{lifeOf(given, true), lifeOf(given, false), lifeOf(starting(), true), lifeOf(starting(), false)} {
		end := life[len(life)-1]
		for i, e := range life[:len(life)-1] {
			if next := life[i+1]; Merge(e, next) != next || Merge(next, e) != next {
				t.Errorf("step %d does not replace the one before: the versions are %#x and %#x", i+1, next.Version(), e.Version())
			}
			lost := Merge(e, e.Lose(time.Now(), "has ended"))
			if lost.IsOpen() || lost.Cancel != nil || Merge(lost, end).State() != journal.RunCanceled {
				t.Errorf("after step %d, the verdict gives %+v, or does not yield to the end", i, lost)
			}
		}
	}
}

// unsettled returns what a new leader term gets from s.
func unsettled(t *testing.T, s *Store) (all []*Entry) {
	t.Helper()
	check(t, s.Unsettled(t.Context(), s.File(), func(e *Entry) { all = append(all, e) }))
	return all
}

func TestUnsettled_W11_hasTheCancelsOfRunsAlsoAfterARestore(t *testing.T) {
	t.Parallel()
	s, killed := open(t, Config{}), lifeOf(starting(), false)[3]
	mustWrite(t, s, killed)
	dir, _ := restoredDir(t, backupOf(t, s))
	for _, s := range []*Store{s, open(t, Config{Dir: dir})} {
		if got := unsettled(t, s)[0].Cancel; got == nil || *got != *killed.Cancel {
			t.Errorf("the run has the cancel %+v, want %+v", got, killed.Cancel)
		}
	}
}

func TestUnsettled_hasEachKeptCancelUntilItIsReleased(t *testing.T) {
	t.Parallel()
	s := open(t, Config{})
	onDisk := keptCancel()
	released := keptCancel()
	inMemory := keptCancel()
	inMemory.KeptCancel.Node = nodeB
	mustWrite(t, s, onDisk, released)
	defer close(stall(s))
	s.Put([]*Entry{inMemory, {KeptCancel: released.KeptCancel, Released: true}})
	if got := ids(unsettled(t, s)); len(got) != 2 || !slices.Contains(got, onDisk.ID()) || !slices.Contains(got, inMemory.ID()) {
		t.Errorf("it has %v, want %v and %v", got, onDisk.ID(), inMemory.ID())
	}
}

func TestUpgrade_takesTheCancelOfARunFromItsRequest(t *testing.T) {
	t.Parallel()
	old := changed(waiting(1), func(_ *Entry, r *journal.Run) {
		r.Node = nodeA
		r.To = nodeA
		r.Moves = 1 + queue.CancelVersionStep
	})
	old.Waiting.Cancel = &queue.Cancel{ID: identity.New(), Reason: "why"}
	key := old.ID()
	got := decode(key[:], append(header{}.bytes(), sealWithCRC(old)...))
	if got.Cancel == nil || *got.Cancel != *old.Waiting.Cancel || got.Waiting.Cancel != nil || got.Version() != old.Version() {
		t.Errorf("the run is read as %+v, with the request %+v", got.Entry, got.Waiting)
	}
}
