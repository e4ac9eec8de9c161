package store

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// runsWith returns n runs that have ended with a result of that size.
func runsWith(n, size int) (all []*Entry) {
	for range n {
		e := reported(journal.Run{ID: identity.New(), State: journal.RunOK, By: "alice", Ended: time.Now().Truncate(time.Second)})
		e.Record.Result = bytes.Repeat([]byte("7"), size)
		all = append(all, e)
	}
	return all
}

func backupOf(t testing.TB, s *Store) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := s.Backup(t.Context(), &b, Backup{Registrar: "r1"}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// restoredDir returns a directory with the file that Restore makes of backup.
func restoredDir(t *testing.T, backup []byte) (string, Backup) {
	t.Helper()
	dir := t.TempDir()
	b, err := Restore(t.Context(), bytes.NewReader(backup), dir)
	if err != nil {
		t.Fatal(err)
	}
	return dir, b
}

func TestRestore_hasEveryEntryInANewFile(t *testing.T) {
	t.Parallel()
	s, key := open(t, Config{Dir: t.TempDir()}), journal.Hash{1}
	runs := runsWith(idsPerPage+1, 100)
	queued := reported(journal.Run{ID: identity.New(), State: journal.RunQueued})
	others := []*Entry{
		queued,
		{Claim: &journal.Claim{Key: key, Attempt: identity.New(), Run: identity.New()}},
		{Event: &journal.Event{Seq: 1, Time: time.Now()}, Node: nodeA},
		keptCancel(),
	}
	mustWrite(t, s, slices.Concat(runs, others)...)
	dir, b := restoredDir(t, backupOf(t, s))
	if b.Entries != len(runs)+len(others) || b.Registrar != "r1" || b.Doubt != "" {
		t.Errorf("the backup is %+v", b)
	}
	back := open(t, Config{Dir: dir})
	for _, e := range runs {
		if got := back.Get(e.ID()); got == nil || got.Restored || !bytes.Equal(Marshal(got.Record), Marshal(e.Record)) {
			t.Fatalf("got %+v, want %+v", got, e)
		}
	}
	for _, e := range others {
		if got := back.Get(e.ID()); got == nil || got.Restored != (e == queued) {
			t.Errorf("got %+v for %+v", got, e)
		}
	}
	if got := back.WithKey(key); len(got) != 1 {
		t.Errorf("the key has %d entries", len(got))
	}
	if back.Status().ID == s.Status().ID {
		t.Error("it has the id of the earlier file")
	}
}

func TestRestore_doesNotClaimTheTimeAfterTheBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, Config{Dir: t.TempDir()})
		mustWrite(t, s, runsWith(1, 1)...)
		backup := backupOf(t, s)
		time.Sleep(time.Hour)
		dir := t.TempDir()
		slow := io.TeeReader(bytes.NewReader(backup), writerFunc(func(p []byte) (int, error) { time.Sleep(time.Minute); return len(p), nil }))
		if _, err := Restore(t.Context(), slow, dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) // The earlier registrar may still have been at work.
		started := time.Now()
		for range 2 {
			back := open(t, Config{Dir: dir})
			if got := back.Status().Oldest; got.Sub(started).Abs() > time.Second {
				t.Errorf("it reaches back to %v, want its first start at %v", got, started)
			}
			time.Sleep(time.Minute)
			back.Close()
		}
	})
}

// A writerFunc is an [io.Writer].
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// bbolt cannot grow its mapping while a transaction reads.
func TestBackup_slowClientDoesNotKeepTheFileFromGrowing(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Dir: t.TempDir()})
	before := runsWith(idsPerPage+100, 1<<10)
	mustWrite(t, s, before...)
	var b bytes.Buffer
	grow := sync.OnceFunc(func() {
		for range 8 {
			if err := s.Write(testkit.Soon(t), runsWith(8, 256<<10)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	if err := s.Backup(t.Context(), writerFunc(func(p []byte) (int, error) { grow(); return b.Write(p) }), Backup{}); err != nil {
		t.Fatal(err)
	}
	if got, err := CheckBackup(&b); err != nil || got.Entries != len(before) {
		t.Errorf("got %+v, %v; want the %d entries from its start", got, err, len(before))
	}
}

func TestBackup_hasWhatWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Dir: t.TempDir()})
	runs := runsWith(2, 1)
	mustWrite(t, s, runs[0])
	defer close(stall(s))
	s.Put(runs)
	if got, err := CheckBackup(bytes.NewReader(backupOf(t, s))); err != nil || got.Entries != 2 {
		t.Errorf("got %+v, %v; want 2 entries", got, err)
	}
}

func TestBackup_failsIfTheFileGoesAway(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Dir: t.TempDir()})
	mustWrite(t, s, runsWith(10, 64<<10)...)
	err := s.Backup(t.Context(), writerFunc(func(p []byte) (int, error) { s.Close(); return len(p), nil }), Backup{})
	if !errors.Is(err, errFileFailed) {
		t.Errorf("got %v, want %v", err, errFileFailed)
	}
}

func TestCheck_refusesEveryChangeOfABackup(t *testing.T) {
	t.Parallel()
	s := open(t, Config{})
	mustWrite(t, s, runsWith(3, 10)...)
	whole := backupOf(t, s)
	second := len(backupMagic) + 4 + int(binary.BigEndian.Uint32(whole[len(backupMagic):]))
	bad := [][]byte{slices.Concat(whole, whole), slices.Concat(whole[:len(backupMagic)], whole[second:])}
	for i := range whole {
		changed := slices.Clone(whole)
		changed[i] ^= 0x10
		bad = append(bad, whole[:i], changed)
	}
	for i, data := range bad {
		if _, err := Check(t.Context(), bytes.NewReader(data)); !errors.As(err, new(*BadBackupError)) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}

func FuzzCheckBackup(f *testing.F) {
	s := Open(Config{})
	s.Put(runsWith(2, 10))
	f.Add(backupOf(f, s))
	s.Close()
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := CheckBackup(bytes.NewReader(data)); err != nil && !errors.As(err, new(*BadBackupError)) {
			t.Error(err)
		}
	})
}

func TestRestore_takesTheFileOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	packed, err := os.ReadFile("testdata/format1.db.gz")
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	file, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	original := t.TempDir()
	if err := os.WriteFile(filepath.Join(original, FileName), file, 0o600); err != nil {
		t.Fatal(err)
	}
	dir, _ := restoredDir(t, file)
	want, _ := list(open(t, configWithoutEviction(original)), journal.RunQuery{Limit: 100})
	got, _ := list(open(t, configWithoutEviction(dir)), journal.RunQuery{Limit: 100})
	if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
		t.Errorf("of %d runs (-want +got):\n%s", len(want), diff)
	}
}

func TestCheck_refusesACopyOfAFileThatIsNotWhole(t *testing.T) {
	t.Parallel()
	read := func(dir string) []byte {
		data, err := os.ReadFile(filepath.Join(dir, FileName))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	dir, other := t.TempDir(), t.TempDir()
	s := open(t, Config{Dir: dir})
	mustWrite(t, s, runsWith(300, 100)...)
	s.Close()
	file := read(dir)
	db, err := bolt.Open(filepath.Join(other, FileName), 0o600, nil)
	if err == nil {
		err = errors.Join(db.Update(func(tx *bolt.Tx) error { _, err := tx.CreateBucket([]byte("other")); return err }), db.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	if b, err := Check(t.Context(), bytes.NewReader(file)); err != nil || b.Entries != 300 {
		t.Errorf("the whole file: %+v, %v", b, err)
	}
	for name, data := range map[string][]byte{
		"another database": read(other),
		"a part":           file[:5*os.Getpagesize()],
		"a changed record": bytes.ReplaceAll(file, []byte("alice"), []byte("alicf")),
		"a changed result": bytes.ReplaceAll(file, []byte(strings.Repeat("7", 100)), []byte(strings.Repeat("8", 100))),
		"zeros":            slices.Concat(file[:2*os.Getpagesize()], make([]byte, len(file))),
	} {
		if _, err := Check(t.Context(), bytes.NewReader(data)); !errors.As(err, new(*BadBackupError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
