package store

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var writeSample = flag.Bool("write-sample", false, "write testdata/format1.db.gz; a new format gets a new file instead")

const forever = 200 * 365 * 24 * time.Hour

// sample returns the entries of testdata/format1.db.gz: a run, an event and a claim, with all of their fields.
func sample() []*Entry {
	at := time.Date(2026, 12, 1, 18, 0, 0, 0, time.UTC)
	id := func(n byte) identity.UUID { id := FirstID(at); id[15] = n; return id }
	pool, alice := identity.ActorID{Name: "sort", UUID: id(1), Node: nodeA}, identity.ActorID{Name: "alice", UUID: id(2), Node: nodeB}
	return []*Entry{
		{Source: FromReport, Record: &journal.RunRecord{
			Run: journal.Run{
				ID: id(3), Actor: pool, Endpoint: "run", By: "alice/bob", Node: nodeA, Since: at, Begun: at.Add(time.Second), Ended: at.Add(time.Minute),
				State: journal.RunCanceled, Canceller: alice, Reason: "wrong input", Label: "night", Batch: id(4), Exit: new(0), Summary: "-n", Moves: 1,
			},
			Args: []byte(`["-n"]`), Result: []byte("1"), Details: []byte("{}"), Output: []journal.RunFrame{{Kind: 2, Data: []byte("é\n")}},
			Frames: 7, Cut: true, Key: journal.Hash{5}, Request: journal.Hash{6},
		}},
		{Node: nodeA, Event: &journal.Event{Seq: 9, Time: at, Kind: journal.CancelReached, Actor: pool, Context: id(7), Canceller: alice, Reason: "wrong input", Wave: id(8)}},
		{Claim: &journal.Claim{Key: journal.Hash{5}, Request: journal.Hash{6}, Run: id(3), Attempt: id(9), Node: nodeB}},
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fileWith returns the bytes of a file that has entries.
func fileWith(t *testing.T, entries ...*Entry) []byte {
	dir := t.TempDir()
	s := Open(Config{Dir: dir, Age: forever})
	mustWrite(t, s, entries...)
	check(t, s.Close())
	data, err := os.ReadFile(filepath.Join(dir, FileName))
	check(t, err)
	return data
}

// openWith opens a store whose file has data, and returns its path and the log.
func openWith(t *testing.T, data []byte) (*Store, string, *testkit.Log) {
	dir, log := t.TempDir(), new(testkit.Log)
	check(t, os.WriteFile(filepath.Join(dir, FileName), data, 0o600))
	return open(t, Config{Dir: dir, Age: forever, Logger: log.Logger()}), filepath.Join(dir, FileName), log
}

func unpack(t *testing.T, path string) []byte {
	packed, err := os.ReadFile(path)
	check(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	check(t, err)
	data, err := io.ReadAll(r)
	check(t, err)
	return data
}

func TestOpen_readsFormat1(t *testing.T) {
	const path = "testdata/format1.db.gz"
	if *writeSample {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		w.Write(fileWith(t, sample()...))
		check(t, errors.Join(w.Close(), os.WriteFile(path, packed.Bytes(), 0o644)))
	}
	s, _, log := openWith(t, unpack(t, path))
	want := sample()
	for _, e := range want {
		var decoded Entry // It has its times in the local zone, as the store's have.
		check(t, Unmarshal(Marshal(e), &decoded))
		if got := s.Get(e.ID()); got == nil || !reflect.DeepEqual(aged(got, 0), &decoded) {
			t.Errorf("got %+v, want %+v\n%s", got, e, log)
		}
	}
	run := want[0].Record.Run
	byAll, _ := list(s, journal.RunQuery{By: run.By, States: run.State, Label: run.Label, Batch: run.Batch, Limit: 1})
	byEnd, _ := list(s, journal.RunQuery{ID: journal.Short(run.ID), Limit: 1})
	changes, _, _ := s.Changes(0, 10)
	counts := []int{len(byAll), len(byEnd), len(s.Events(want[1].Event.Wave.String(), 10)), len(s.WithKey(journal.Hash{5})), len(changes)}
	if !slices.Equal(counts, []int{1, 1, 1, 2, 3}) {
		t.Errorf("the indexes find %v", counts)
	}
}

func TestOpen_leavesANewerFileAlone(t *testing.T) {
	s, path, _ := openWith(t, nil)
	check(t, s.writeAndApply(t.Context(), sample(), func(tx *txn) error { return tx.setMeta(metaFormat, Format+1) }))
	check(t, s.Close())
	newer, err := os.ReadFile(path)
	check(t, err)

	s, path, log := openWith(t, newer)
	mustWrite(t, s, sample()[0])
	if status := s.Status(); status.IsDurable || !status.IsFailing || status.Problem == nil || !strings.Contains(status.Problem.Error(), "format 3 of a later release") {
		t.Errorf("its status is %+v, and the log has\n%s", status, log)
	}
	if now, _ := os.ReadFile(path); !bytes.Equal(now, newer) {
		t.Error("the file has changed")
	}
}

// Entries also come from other registrars.
func FuzzUnmarshal(f *testing.F) {
	for _, e := range sample() {
		f.Add(Marshal(e))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		e := new(Entry)
		if Unmarshal(data, e) != nil || !e.IsValid() {
			return
		}
		e.keywords()
		e.touched()
		if Merge(e, e) != e {
			t.Error("an entry adds something to itself")
		}
	})
}
