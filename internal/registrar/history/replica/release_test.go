package replica

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Registrars of releases have written these files. Never change them.
//
// f15b9df9.db is that of one of three registrars. Its run "first" has ended, and only its register says that "second"
// has gone to the node "work". The backup is from before that. All four runs have keys.
func (w *world) fixture(name string) []byte {
	packed, err := os.ReadFile("../store/testdata/" + name + ".gz")
	w.check(err)
	reader, err := gzip.NewReader(bytes.NewReader(packed))
	w.check(err)
	data, err := io.ReadAll(reader)
	w.check(err)
	return data
}

// wantFixture checks where the four runs are at all registrars.
func (w *world) wantFixture(want string) {
	w.Helper()
	w.settle()
	for _, r := range w.all() {
		var locations []string
		runs, _ := r.file.Runs(journal.RunQuery{Limit: 10}, func(*store.Entry) bool { return true })
		for _, e := range slices.Backward(runs) {
			locations = append(locations, locationOf(e))
			holder := r.file.Holder(e.Record.Key)
			if holder == nil || holder.Run != e.ID() || e.IsUnbegun() && !bytes.Contains(e.Waiting.Request, []byte(e.Record.Run.Label)) {
				w.Errorf("the run %q lacks its key or its request", e.Record.Run.Label)
			}
		}
		if got := strings.Join(locations, " "); got != want || r.file.Status().Problem != nil {
			w.Errorf("%s has %q, want %q; its problem is %v", r.cfg.Self.Name, got, want, r.file.Status().Problem)
		}
	}
}

func TestUpgrade_holdsRunsOnlyWithoutMostFiles(t *testing.T) {
	t.Parallel()
	for files, want := range map[int]string{1: "work held held held", 2: "work work waiting waiting"} {
		t.Run(fmt.Sprint(files), func(t *testing.T) {
			inGroup(t, 0, func(w *world, _ []*registrar) {
				w.voters = 3
				w.start("empty", "")
				for range files {
					w.start("kept", w.dirWith(w.fixture("f15b9df9.db")))
				}
				w.wantFixture(want)
				w.start("late", w.dirWith(w.fixture("f15b9df9.db")))
				w.wantFixture(want)
			})
		})
	}
}

func TestUpgrade_keepsTheQueueOfThreeThatStartTogether(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 3
		for i := range w.voters {
			w.start(fmt.Sprint("r", i), w.dirWith(w.fixture("f15b9df9.db")))
		}
		w.wantFixture("work work waiting waiting")
	})
}

func TestUpgrade_restoresABackup(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		dir := w.TempDir()
		_, err := store.Restore(w.Context(), bytes.NewReader(w.fixture("f15b9df9.backup")), dir)
		w.check(err)
		w.start("r0", dir)
		w.wantFixture("held held held held")
	})
}

func TestUpgrade_opensAFileWithoutAQueue(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		r, run := w.start("r0", w.dirWith(w.fixture("8bfb7bc.db"))), waitingRun()
		w.commit(run)
		w.restart(r)
		r = w.start("r1", "")
		w.want(run, "waiting")
		if all, _ := r.file.Runs(journal.RunQuery{Limit: 10}, func(*store.Entry) bool { return true }); len(all) != 6 || r.file.Status().Problem != nil {
			t.Errorf("it has %d runs, and the problem %v", len(all), r.file.Status().Problem)
		}
	})
}

func TestUpgrade_holdsARunWhoseEndMayHaveExpired(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters, w.file.Age = 3, time.Second
		over, waits := waitingRun(), waitingRun()
		var dirs []string
		for _, has := range [][]*store.Entry{{over, waits}, {ended(over), waits}} {
			dirs = append(dirs, w.dirWith(w.fixture("f15b9df9.db")))
			s := store.Open(store.Config{Dir: dirs[len(dirs)-1], Age: time.Second})
			w.check(s.Write(w.Context(), has))
			w.pass(2 * time.Minute)
			w.check(s.Close())
		}
		w.start("stale", dirs[0])
		w.start("current", dirs[1])
		w.want(over, "held")
		w.want(waits, "waiting")
	})
}
