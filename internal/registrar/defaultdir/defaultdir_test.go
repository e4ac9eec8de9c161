//go:build unix

package defaultdir

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func claim(t *testing.T, root string, label Label) (string, io.Closer) {
	t.Helper()
	path, lock, err := Claim(root, label)
	check(t, err)
	t.Cleanup(func() { _ = lock.Close() })
	return path, lock
}

// use is claim for a registrar that stops again.
func use(t *testing.T, root string, label Label) string {
	t.Helper()
	path, lock := claim(t, root, label)
	check(t, lock.Close())
	return path
}

func TestClaim_findsOnlyTheOwnDirectory(t *testing.T) {
	t.Parallel()
	for label, want := range map[Label]bool{
		{Address: "a"}:                              true,
		{Address: "a", Gossip: "changed"}:           true,
		{Address: "free port"}:                      true,
		{Address: "b"}:                              false,
		{Address: "a", Owner: Owner{Host: "other"}}: false,
	} {
		root := t.TempDir()
		first := use(t, root, Label{Address: "a", NATS: "free port"})
		if got := use(t, root, label) == first; got != want {
			t.Errorf("%+v gets the earlier directory: %v, want %v", label, got, want)
		}
	}
}

func TestClaim_keepsRegistrarsOfOneAddressApart(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	first, lock := claim(t, root, Label{Gossip: "1"})
	second := use(t, root, Label{Gossip: "2"})
	if first == second {
		t.Fatal("two registrars share a directory")
	}
	check(t, lock.Close())
	if use(t, root, Label{Gossip: "1"}) != first || use(t, root, Label{Gossip: "2"}) != second {
		t.Error("the registrars have swapped their directories")
	}
}

func TestClaim_waitsForAStoppingPredecessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		want, lock := claim(t, root, Label{})
		time.AfterFunc(lockTimeout/2, func() { _ = lock.Close() })
		if got := use(t, root, Label{}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestClaim_isPrivate(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	check(t, os.Chmod(root, 0o777))
	use(t, root, Label{})
	check(t, filepath.Walk(root, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Mode()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
	if os.Chown(root, os.Geteuid()+1, -1) != nil { // Only root can.
		return
	}
	if _, _, err := Claim(root, Label{}); err == nil {
		t.Error("the root of another user is accepted")
	}
}

func TestClaim_removesAbandonedDirectories(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	withRun := func(name string, age time.Duration) string {
		path := use(t, root, Label{Address: name})
		s := store.Open(store.Config{Dir: path})
		run := journal.Run{ID: identity.New(), State: journal.RunQueued, Stored: true}
		check(t, s.Write(t.Context(), []*store.Entry{{Record: &journal.RunRecord{Run: run}}}))
		check(t, s.Close())
		for _, file := range []string{labelFile, store.FileName} {
			check(t, os.Chtimes(filepath.Join(path, file), time.Time{}, time.Now().Add(-age)))
		}
		return path
	}
	running, _ := claim(t, root, Label{Address: "running"})
	stays := map[string]bool{
		running:                                          true,
		withRun("waiting", time.Hour):                    true,
		withRun("expired", 2*store.DefaultAge):           false,
		use(t, root, Label{Address: "idle"}):             false,
		use(t, root, Label{Owner: Owner{Host: "other"}}): true,
	}
	for i := range keepRecent + 1 {
		path := use(t, root, Label{Address: strconv.Itoa(i)})
		check(t, os.Chtimes(filepath.Join(path, labelFile), time.Time{}, time.Now().Add(time.Hour)))
		stays[path] = true
	}
	for path, want := range stays {
		if label, err := os.ReadFile(filepath.Join(path, labelFile)); (err == nil) != want {
			t.Errorf("%s %s stays: %v, want %v", path, label, err == nil, want)
		}
	}
}
