//go:build linux || darwin

package statedir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hold takes f, leaves a note unless that is empty, and returns the note that it has found.
func hold(t *testing.T, f *File, boot, note string) string {
	t.Helper()
	tenure, found, err := f.Take(boot)
	noError(t, err)
	if note != "" {
		noError(t, tenure.Leave([]byte(note)))
	}
	noError(t, tenure.Close())
	return string(found)
}

func TestTake_returnsANoteOnce(t *testing.T) {
	t.Parallel()
	f := FileAt(filepath.Join(t.TempDir(), "f"))
	for _, step := range []struct{ want, leave string }{{"", "one"}, {"one", "two\n"}, {"two\n", ""}, {"", ""}} {
		if got := hold(t, f, "boot", step.leave); got != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
}

func TestTake_ignoresANoteThatMayBeOutOfDate(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(t *testing.T, f *File){
		"a holder that knows no notes": func(t *testing.T, f *File) {
			lock, err := f.Lock()
			noError(t, err)
			noError(t, lock.Close())
		},
		"a crash, and the lock file deleted": func(t *testing.T, f *File) {
			hold(t, f, "boot", "")
			noError(t, os.Remove(f.lockPath()))
		},
		"a restore": func(t *testing.T, f *File) {
			dir, backup := filepath.Dir(f.path), t.TempDir()
			noError(t, os.CopyFS(backup, os.DirFS(dir)))
			hold(t, f, "boot", "")
			<-time.After(20 * time.Millisecond) // The inode may be used again, and the times of files are coarse.
			noError(t, os.RemoveAll(dir))
			noError(t, os.CopyFS(dir, os.DirFS(backup)))
		},
		"a note from another boot": func(t *testing.T, f *File) { hold(t, f, "earlier", "note") },
		"damage":                   func(t *testing.T, f *File) { noError(t, os.Truncate(f.path+".note", 70)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := FileAt(filepath.Join(t.TempDir(), "f"))
			hold(t, f, "boot", "note")
			meanwhile(t, f)
			if got := hold(t, f, "boot", ""); got != "" {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestTake_hasNoNotesWithoutABoot(t *testing.T) {
	t.Parallel()
	f := FileAt(filepath.Join(t.TempDir(), "f"))
	hold(t, f, "", "note")
	if got := hold(t, f, "", ""); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestLeave_voidsALockFileThatIsOpenAlready(t *testing.T) {
	t.Parallel()
	f := FileAt(filepath.Join(t.TempDir(), "f"))
	first, _, err := f.Take("boot")
	noError(t, err)
	if _, _, err := f.Take("boot"); !errors.Is(err, ErrInUse) {
		t.Errorf("a second holder: %v", err)
	}
	late, err := os.Open(f.lockPath())
	noError(t, err)
	noError(t, errors.Join(first.Leave([]byte("note")), first.Close()))
	if !isUnlinked(late) {
		t.Error("the removed file counts as the lock")
	}
	hold(t, f, "boot", "")
	if !isUnlinked(late) {
		t.Error("the replaced file counts as the lock")
	}
	noError(t, late.Close())
}
