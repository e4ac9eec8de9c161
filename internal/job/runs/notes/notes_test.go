//go:build linux || darwin

package notes

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

func dirAt(path string) *Dir { return In(Config{Path: path}, slog.New(slog.DiscardHandler)) }

func create(d *Dir) *File {
	return d.Create(Author{Node: identity.NodeID{Name: "a", UUID: identity.New()}})
}

func endOf(size int) *journal.RunRecord {
	return &journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunOK}, Result: make([]byte, size)}
}

// crash leaves the file as the death of its process would.
func (f *File) crash() {
	f.stop()
	f.wg.Wait()
	f.disk.Close()
}

func only(t *testing.T, d *Dir) *Left {
	t.Helper()
	found := d.Scan()
	if len(found) != 1 {
		t.Fatalf("%d files are found, want 1", len(found))
	}
	return found[0]
}

func TestFile_N5_staysSmallAndLocked(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	f := create(dirAt(path))
	f.Begin(identity.New())
	f.End(endOf(3), nil)
	for range 100 {
		end := endOf(100 << 10)
		f.End(end, nil)
		f.Forget(end.Run.ID)
		f.AwaitWrite(t.Context(), time.Hour)
		if found := dirAt(path).Scan(); len(found) > 0 {
			t.Fatalf("the notes of a live node are found: %+v", found[0])
		}
	}
	f.crash()
	if info, _ := os.Stat(f.path); info.Size() > slack+1<<20 || info.Mode() != 0o600 {
		t.Errorf("the file has %d bytes and the mode %v", info.Size(), info.Mode())
	}
	if l := only(t, dirAt(path)); l.Fate != provenance.Crashed || !l.IsComplete || len(l.Begun) != 1 || len(l.Ends) != 1 || len(l.Ends[0].Result) != 3 {
		t.Errorf("the crash has left %+v", l)
	}
}

func TestFile_syncsAnEndAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int32
		d := dirAt(t.TempDir())
		d.sync = func(*os.File) error { syncs.Add(1); return nil }
		f := create(d)
		defer f.Close(Settled)
		syncs.Store(0)
		for range 10 {
			f.End(endOf(1), nil)
			synctest.Wait()
		}
		first := syncs.Load()
		f.AwaitSync(t.Context())
		if first != 1 || syncs.Load() != 2 {
			t.Errorf("%d syncs at once and %d in all, want 1 and 2", first, syncs.Load())
		}
	})
}

func TestFile_ofABusyNodeSyncsOnlyWhatTheStoreLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int32
		d := dirAt(t.TempDir())
		d.sync = func(*os.File) error { syncs.Add(1); return nil }
		f := create(d)
		defer f.Close(Settled)
		syncsBeside := func(runs int) int32 {
			for range runs {
				end := endOf(1)
				f.End(end, nil)
				time.Sleep(syncPause / 20)
				f.Forget(end.Run.ID)
			}
			synctest.Wait()
			return syncs.Swap(0)
		}
		syncsBeside(1)
		if n := syncsBeside(100); n != 0 {
			t.Errorf("%d syncs while the store keeps up", n)
		}
		f.End(endOf(2), nil)
		if n := syncsBeside(20); n != 1 {
			t.Errorf("%d syncs within the pause for an end that the store lacks, want 1", n)
		}
		syncsBeside(5)
		go f.AwaitSync(t.Context())
		if n := syncsBeside(20); n != 1 {
			t.Errorf("%d syncs within the pause for a caller that waits, want 1", n)
		}
	})
}

func TestFile_N1_outlastsAFullDisk(t *testing.T) {
	t.Parallel()
	for _, getsRoom := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var isFull atomic.Bool
			d := dirAt(t.TempDir())
			d.write = func(*os.File, []byte) (int, error) { return 0, syscall.ENOSPC }
			d.sync = func(*os.File) error { return map[bool]error{true: syscall.ENOSPC}[isFull.Load()] }
			f := create(d)
			isFull.Store(true)
			f.Begin(identity.New())
			f.End(endOf(1), nil)
			f.AwaitWrite(t.Context(), time.Hour) // The work goes on.
			synctest.Wait()
			isFull.Store(!getsRoom)
			time.Sleep(2 * repairPause)
			f.crash()
			if l := only(t, dirAt(d.cfg.Path)); l.Fate != provenance.Crashed || l.IsComplete != getsRoom || (len(l.Ends)+len(l.Begun) == 2) != getsRoom {
				t.Errorf("with room %v, the crash has left %+v", getsRoom, l)
			}
		})
	}
}

func TestDir_N3_aCopyProvesOnlyItsEnds(t *testing.T) {
	t.Parallel()
	original := t.TempDir()
	copied, linked := t.TempDir(), t.TempDir()
	f := create(dirAt(original))
	f.End(endOf(1), nil)
	f.AwaitWrite(t.Context(), time.Hour)
	os.CopyFS(copied, os.DirFS(original))
	os.Link(f.path, filepath.Join(linked, filepath.Base(f.path)))
	f.crash()
	for _, path := range []string{copied, linked, copied} {
		l := only(t, dirAt(path))
		if l.Fate != provenance.Unknown || l.IsComplete || len(l.Ends) != 1 {
			t.Errorf("a copy says %+v", l)
		}
		l.Discard() // The file is too new for that.
	}
}

func TestDir_N4_onlyAnOrderlyStopIsCompleteAfterAReboot(t *testing.T) {
	t.Parallel()
	for parting, want := range map[Parting]provenance.Fate{Unfinished: provenance.Rebooted, Stopped: provenance.Exited} {
		before := dirAt(t.TempDir())
		before.machine = provenance.Machine{Boot: "1", Board: "b"}
		f := create(before)
		f.End(endOf(1), nil)
		f.Close(parting)
		after := dirAt(before.cfg.Path)
		after.machine = provenance.Machine{Boot: "2", Board: "b"}
		l := only(t, after)
		if l.Fate != want || l.IsComplete != (want == provenance.Exited) || len(l.Ends) != 1 {
			t.Errorf("parting %d has left %+v", parting, l)
		}
		l.Discard()
		create(after).Close(Settled)
		if files, _ := os.ReadDir(after.cfg.Path); len(files) > 0 {
			t.Errorf("%v are left", files)
		}
	}
}

func TestFile_N1_aShortWriteNeverLooksWhole(t *testing.T) {
	t.Parallel()
	d := dirAt(t.TempDir())
	d.write = func(disk *os.File, data []byte) (int, error) {
		n, _ := disk.Write(data[:len(data)-1])
		return n, syscall.ENOSPC
	}
	f := create(d)
	f.stop() // Nothing repairs the file.
	f.wg.Wait()
	for _, id := range []identity.UUID{{1}, {2}} { // Their notes end with a zero, as a file does that is extended.
		f.Begin(id)
		f.write()
	}
	f.crash()
	if l := only(t, dirAt(d.cfg.Path)); l.IsComplete {
		t.Errorf("a file with %d of 2 runs counts as complete", len(l.Begun))
	}
}

func TestDir_findsTheRecordOfABegunRun(t *testing.T) {
	t.Parallel()
	d := dirAt(t.TempDir())
	f, id := create(d), identity.New()
	f.add(note{Kind: begun, Run: id, Record: &journal.RunRecord{Run: journal.Run{ID: id, By: "alice"}}})
	f.Close(Unfinished)
	if l := only(t, dirAt(d.cfg.Path)); len(l.Ends) > 0 || l.Begun[id] == nil || l.Begun[id].Run.By != "alice" {
		t.Errorf("the notes have %+v", l)
	}
}

func TestFile_needsNoDirectoryToLeaveNothing(t *testing.T) {
	t.Parallel()
	if err := create(dirAt(os.DevNull)).Close(Settled); err != nil {
		t.Error(err)
	}
}

func TestDir_leavesALaterVersionAlone(t *testing.T) {
	t.Parallel()
	d := dirAt(t.TempDir())
	start, _ := sample()
	path := filepath.Join(d.cfg.Path, "later"+suffix)
	later := "tandem notes 2\n" + string(start[len(magic):])
	os.WriteFile(path, []byte(later), 0o600)
	found := d.Scan()
	create(d).Close(Settled)
	if data, err := os.ReadFile(path); len(found) > 0 || string(data) != later {
		t.Errorf("%d files are found, and the file has %q, %v", len(found), data, err)
	}
}

func TestDefaultPath_keepsOnlyWhatMayBeNeeded(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	stays := map[string]bool{"alive": true, "recent": true, "own": true, "abandoned": false, "settled": false}
	files := make(map[string]*File)
	for name := range stays {
		path, err := DefaultPath(root, name)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = create(In(Config{Path: path, IsDefault: true}, slog.New(slog.DiscardHandler)))
	}
	defer files["alive"].Close(Settled)
	files["settled"].Close(Settled)
	for _, name := range []string{"recent", "own", "abandoned"} {
		files[name].crash()
	}
	old := time.Now().Add(-2 * keepForeign)
	os.Chtimes(files["recent"].dir.cfg.Path, old, old)
	for _, name := range []string{"alive", "own", "abandoned"} {
		os.Chtimes(files[name].path, old, old)
		os.Chtimes(files[name].dir.cfg.Path, old, old)
	}
	DefaultPath(root, "own")
	for name, want := range stays {
		if _, err := os.Stat(files[name].dir.cfg.Path); (err == nil) != want {
			t.Errorf("%s: got %v, want it to stay: %v", name, err, want)
		}
	}
}

func TestFile_hasResultsBeforeItIsClosed(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	f := create(dirAt(path))
	f.LeaveResults(t.Context(), []*queue.Content{{Run: identity.New(), Data: make([]byte, 2*slack)}})
	f.crash()
	if left := only(t, dirAt(path)); len(left.Results) != 1 || f.needsRewrite() {
		t.Errorf("the notes have %d results, and need a rewrite: %t", len(left.Results), f.needsRewrite())
	}
}

func TestGather_sharesOneWriteButHoldsBackNoEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := dirAt(t.TempDir())
		var writes atomic.Int64
		d.write = func(f *os.File, data []byte) (int, error) {
			writes.Add(1)
			return f.Write(data)
		}
		f := create(d)
		defer f.crash()
		hasWritten := func(want int64, when string) {
			synctest.Wait()
			if got := writes.Load(); got != want {
				t.Errorf("%d writes %s, want %d", got, when, want)
			}
		}
		f.Gather(func() {
			for range 3 {
				f.Begin(identity.New())
				hasWritten(0, "after a begin")
			}
		})
		hasWritten(1, "after all begins")
		f.Gather(func() {
			f.End(endOf(1), nil)
			hasWritten(2, "after an end")
		})
	})
}

func TestAwaitWrite_givesUpOnASlowDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := dirAt(t.TempDir())
		d.write = func(f *os.File, data []byte) (int, error) {
			time.Sleep(time.Minute)
			return f.Write(data)
		}
		f := create(d)
		defer f.crash()
		f.Begin(identity.New())
		if err := f.AwaitWrite(t.Context(), time.Second); !errors.Is(err, ErrSlow) {
			t.Errorf("a short wait: %v, want ErrSlow", err)
		}
		if err := f.AwaitWrite(t.Context(), time.Hour); err != nil {
			t.Errorf("a long wait: %v", err)
		}
	})
}
