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
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/journal"
)

var writeSample = flag.Bool("write-sample", false, "write testdata/format1.db.gz; a new format gets a new file instead")

const forever = 200 * 365 * 24 * time.Hour

// sample returns the entries of testdata/format1.db.gz: a run, an event and a claim, with all of their fields.
func sample() []*Entry {
	at := time.Date(2026, 12, 1, 18, 0, 0, 0, time.UTC)
	id := func(n byte) identity.UUID { id := firstID(at); id[15] = n; return id }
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

func TestOpen_readsFormat1(t *testing.T) {
	const path = "testdata/format1.db.gz"
	if *writeSample {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		w.Write(fileWith(t, sample()...))
		check(t, errors.Join(w.Close(), os.WriteFile(path, packed.Bytes(), 0o644)))
	}
	packed, err := os.ReadFile(path)
	check(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	check(t, err)
	data, err := io.ReadAll(r)
	check(t, err)
	s, _, log := openWith(t, data)
	want := sample()
	for _, e := range want {
		var decoded Entry // It has its times in the local zone, as the store's have.
		check(t, Unmarshal(Marshal(e), &decoded))
		if got := s.Get(e.ID()); !reflect.DeepEqual(got, &decoded) {
			t.Errorf("got %+v, want %+v\n%s", got, e, log)
		}
	}
	run := want[0].Record.Run
	byAll, _ := list(s, journal.RunQuery{By: run.By, States: run.State, Label: run.Label, Batch: run.Batch, Limit: 1})
	byEnd, _ := list(s, journal.RunQuery{ID: journal.Short(run.ID), Limit: 1})
	changes, _, _ := s.Changes(Cursor{}, 10)
	counts := []int{len(byAll), len(byEnd), len(s.Events(want[1].Event.Wave.String(), 10)), len(s.WithKey(journal.Hash{5})), len(changes)}
	if !slices.Equal(counts, []int{1, 1, 1, 2, 3}) {
		t.Errorf("the indexes find %v", counts)
	}
}

func TestOpen_setsADamagedFileAside(t *testing.T) {
	var entries []*Entry
	for range 200 {
		entries = append(entries, reported(journal.Run{ID: identity.New(), State: journal.RunOK}))
	}
	good, page := fileWith(t, entries...), os.Getpagesize()
	for name, data := range map[string][]byte{
		"text":      []byte("not a database\n"),
		"zeros":     make([]byte, 16*page),
		"cut off":   good[:4*page],
		"overlaid":  slices.Concat(good[:2*page], bytes.Repeat([]byte{0xAA}, len(good)-2*page)),
		"one index": overwritePagesWith(good, hashed(byState, journal.RunOK)), // This shows only when a list reads it.
	} {
		t.Run(name, func(t *testing.T) {
			s, path, log := openWith(t, data)
			list(s, journal.RunQuery{Limit: 200})
			next := reported(journal.Run{ID: identity.New(), State: journal.RunOK})
			testkit.Retry(t, func() error { return s.Write(t.Context(), []*Entry{next}) })
			if got, _ := list(s, journal.RunQuery{Limit: 2}); !slices.Equal(got, []identity.UUID{next.ID()}) || !s.Status().Lasts {
				t.Errorf("it lists %v, and has the status %+v", got, s.Status())
			}
			if aside, _ := os.ReadFile(path + ".damaged"); len(aside) != len(data) || !strings.Contains(log.String(), "history is damaged") {
				t.Errorf("%d of %d bytes were set aside, and the log has\n%s", len(aside), len(data), log)
			}
		})
	}
}

// overwritePagesWith returns a copy of a file in which the pages that contain a term are destroyed.
func overwritePagesWith(data []byte, t term) []byte {
	data = bytes.Clone(data)
	for page := range slices.Chunk(data, os.Getpagesize()) {
		if bytes.Contains(page, []byte(t)) {
			clear(page)
		}
	}
	return data
}

func TestGet_takesADamagedRecordForMissing(t *testing.T) {
	bad, good := reported(journal.Run{ID: identity.New(), State: journal.RunOK, Label: "label"}), sample()[0]
	s, _, _ := openWith(t, bytes.ReplaceAll(fileWith(t, bad, good), []byte("label"), []byte("lapel")))
	if s.Get(bad.ID()) != nil || s.Get(good.ID()) == nil || s.Status().Problem == nil {
		t.Errorf("got %+v and %+v, with the problem %v", s.Get(bad.ID()), s.Get(good.ID()), s.Status().Problem)
	}
	if mustWrite(t, s, bad); s.Get(bad.ID()) == nil {
		t.Error("the copy of another registrar has not mended it")
	}
}

func TestOpen_leavesANewerFileAlone(t *testing.T) {
	s, path, _ := openWith(t, nil)
	check(t, s.await(t.Context(), sample(), func(tx *txn) error { return tx.setMeta(metaFormat, Format+1) }))
	check(t, s.Close())
	newer, err := os.ReadFile(path)
	check(t, err)

	s, path, log := openWith(t, newer)
	mustWrite(t, s, sample()[0])
	if status := s.Status(); status.Lasts || status.Problem == nil || !strings.Contains(status.Problem.Error(), "format 2 of a later release") {
		t.Errorf("its status is %+v, and the log has\n%s", status, log)
	}
	if now, _ := os.ReadFile(path); !bytes.Equal(now, newer) {
		t.Error("the file has changed")
	}
}

func TestStore_keepsTheLatestInMemoryWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(testkit.Log)
		s := open(t, Config{Logger: log.Logger()})
		limitFile := func(size int) {
			synctest.Wait()
			s.mu.Lock() // The writer takes this lock before it uses the file again.
			defer s.mu.Unlock()
			s.file.Load().db.MaxSize = size
		}
		limitFile(1)
		var entries []*Entry
		result := make([]byte, journal.MaxRecordResult)
		for range 2 * maxWaiting / len(result) {
			e := reported(journal.Run{ID: idAt(time.Now()), State: journal.RunOK})
			e.Record.Result, entries = result, append(entries, e)
			if s.Write(t.Context(), []*Entry{e}) == nil {
				t.Fatal("a write was confirmed")
			}
		}
		first, last := entries[0].ID(), entries[len(entries)-1].ID()
		if status := s.Status(); status.Failure == nil || status.Dropped == 0 || s.Get(first) != nil || s.Get(last) == nil {
			t.Errorf("want the latest entries only; the status is %+v", status)
		}
		limitFile(0)
		<-time.After(2 * retryPause)
		s.file.Load().view(func(tx *txn) {
			if tx.get(last, false) == nil {
				t.Error("what was in memory has not been written")
			}
		})
		if text := log.String(); strings.Count(text, "history is not saved") != 1 || !strings.Contains(text, "saved again") {
			t.Errorf("the log has\n%s", text)
		}
	})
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
		e.terms()
		e.touched()
		if merge(e, e) != e {
			t.Error("an entry adds something to itself")
		}
	})
}
