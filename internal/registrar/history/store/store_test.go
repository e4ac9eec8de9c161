package store

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

var nodeA, nodeB = identity.NodeID{Name: "a", UUID: identity.UUID{1}}, identity.NodeID{Name: "b", UUID: identity.UUID{2}}

// idAt returns a new id of that time.
func idAt(t time.Time) identity.UUID {
	id, random := FirstID(t), identity.New()
	copy(id[6:], random[6:])
	return id
}

// reported returns the entry for a report of r on nodeA.
func reported(r journal.Run) *Entry {
	if r.Node == (identity.NodeID{}) {
		r.Node = nodeA
	}
	return &Entry{Record: &journal.RunRecord{Run: r, Args: []byte(`"argument"`)}, Source: FromReport}
}

// aged returns e as another registrar sends it, at that age.
func aged(e *Entry, age time.Duration) *Entry {
	old := *e
	old.Age = age
	return &old
}

func open(t *testing.T, cfg Config) *Store {
	s := Open(cfg)
	t.Cleanup(func() { s.Close() })
	return s
}

func mustWrite(t *testing.T, s *Store, entries ...*Entry) {
	t.Helper()
	if err := s.Write(t.Context(), entries); err != nil {
		t.Fatal(err)
	}
}

func ids(entries []*Entry) (all []identity.UUID) {
	for _, e := range entries {
		all = append(all, e.ID())
	}
	return all
}

func list(s *Store, q journal.RunQuery) ([]identity.UUID, bool) {
	found, more := s.Runs(q, func(e *Entry) bool { return q.Selects(&e.Record.Run) })
	return ids(found), more
}

// Registrars hear of a run by events, lists and reports, of two nodes and in any order. All must end with its last
// report.
func TestMerge_endsWithTheLastReport(t *testing.T) {
	id := identity.New()
	on := func(node identity.NodeID, moves int, state string, source Source) *Entry {
		e := reported(journal.Run{ID: id, Node: node, Moves: moves, State: state})
		e.Source = source
		return e
	}
	last := on(nodeB, 1, journal.RunOK, FromReport)
	all := []*Entry{
		on(nodeA, 0, journal.RunQueued, FromEvent), on(nodeA, 0, journal.RunQueued, FromReport),
		on(nodeA, 0, journal.RunLost, FromReport), // It has not heard that nodeB took the run.
		on(nodeB, 0, journal.RunRunning, FromEvent), on(nodeB, 1, journal.RunRunning, FromReport),
		on(nodeB, 0, journal.RunOK, FromEvent), on(nodeB, 1, journal.RunOK, FromList), last,
	}
	rapid.Check(t, func(t *rapid.T) {
		var got *Entry
		for _, e := range rapid.Permutation(all).Draw(t, "order") {
			got = Merge(got, e)
		}
		if got != last {
			t.Fatalf("ends with %+v from source %d", got.Record.Run, got.Source)
		}
	})
}

func TestMerge_keepsWhatOnlyTheReportHas(t *testing.T) {
	id := identity.New()
	running := reported(journal.Run{ID: id, State: journal.RunRunning, Label: "night", Summary: "argument"})
	ended := &Entry{Record: &journal.RunRecord{Run: journal.Run{ID: id, Node: nodeA, State: journal.RunOK}, Partial: true}}
	if r := Merge(running, ended).Record; r.Run.State != journal.RunOK || r.Run.Label != "night" || r.Run.Summary == "" || r.Args == nil || !r.Partial {
		t.Errorf("after the event of its end: %+v", r)
	}
	if Merge(running, reported(journal.Run{ID: id, Node: nodeB, State: journal.RunCanceled})) != running {
		t.Error("a node has ended the run of another")
	}
}

// Whether entries are on disk or wait in memory, the indexes find what a look at every run finds.
func TestRuns_agreeWithAFullScan(t *testing.T) {
	s := open(t, Config{})
	start := time.Now().Add(-time.Hour)
	owners, labels := []string{"alice", "alice/bob", "alice/bob/x", "alicia"}, []string{"", "night", "é\x00"}
	states := []string{journal.RunQueued, journal.RunRunning, journal.RunOK, journal.RunFailed}
	batches := []identity.UUID{{}, identity.New(), identity.New()}
	var all []journal.Run
	var entries []*Entry
	for i := range 300 {
		r := journal.Run{ID: idAt(start.Add(time.Duration(i) * time.Second)), By: owners[i%4], Label: labels[i%3], Batch: batches[i/7%3], State: journal.RunQueued}
		all, entries = append(all, r), append(entries, reported(r))
	}
	mustWrite(t, s, entries[:200]...)
	for i := range all {
		all[i].State = states[i/5%4]
		entries[i] = reported(all[i])
	}
	mustWrite(t, s, entries[:100]...)
	// The writer is held up, so the others stay in memory.
	defer close(stall(s))
	s.Put(entries[100:])

	rapid.Check(t, func(t *rapid.T) {
		some := func(what string) journal.Run { return rapid.SampledFrom(all).Draw(t, what) }
		q := journal.RunQuery{Limit: rapid.IntRange(1, 40).Draw(t, "limit")}
		for _, filter := range rapid.SliceOfN(rapid.IntRange(0, 8), 0, 4).Draw(t, "filters") {
			r := some("run")
			switch filter {
			case 0:
				q.By = r.By
			case 1:
				q.Label = r.Label
			case 2:
				q.Batch = r.Batch
			case 3:
				q.States = r.State + "," + some("other").State
			case 4:
				q.Active = true
			case 5:
				q.Before = r.ID
			case 6:
				q.Since = identity.Born(r.ID)
			case 7:
				q.Until = identity.Born(r.ID)
			case 8:
				q.ID = r.ID.String()[rapid.SampledFrom([]int{0, 27, 28, 29, 30}).Draw(t, "digits"):]
			}
		}
		page := q.Page(slices.Clone(all))
		got, more := list(s, q)
		if !slices.EqualFunc(got, page.Runs, func(id identity.UUID, r journal.Run) bool { return id == r.ID }) || more != page.More {
			t.Fatalf("%+v: got %v, more: %v; want %+v", q, got, more, page)
		}
	})
}

// The cost of a question must not grow with the runs that it leaves out.
func TestRuns_readOnlyWhatTheyReturn(t *testing.T) {
	s := open(t, Config{})
	failed := journal.Run{ID: identity.New(), By: "alice", Label: "night", State: journal.RunFailed}
	entries := []*Entry{reported(failed)}
	for i := range 2000 {
		entries = append(entries, reported(journal.Run{ID: identity.New(), By: []string{"alice", "bob"}[i%2], Label: "night", State: journal.RunOK}))
	}
	mustWrite(t, s, entries...)
	for _, q := range []journal.RunQuery{
		{ID: journal.Short(failed.ID)},
		{States: "error,lost"},
		{By: "alice", Label: "night", States: "error"},
		{Active: true},
		{By: "carol"},
		{Before: entries[1].ID()},
		{},
	} {
		q.Limit = 10
		read := 0
		found, _ := s.Runs(q, func(e *Entry) bool { read++; return q.Selects(&e.Record.Run) })
		if read > len(found)+1 {
			t.Errorf("%+v: read %d runs to return %d", q, read, len(found))
		}
	}
}

func TestStore_S2_expiresByAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, Config{Age: time.Hour})
		ended := reported(journal.Run{ID: idAt(time.Now()), State: journal.RunOK, Ended: time.Now()})
		long := reported(journal.Run{ID: idAt(time.Now()), State: journal.RunRunning})
		cancel := &Entry{Event: &journal.Event{Kind: journal.CancelReached, Time: time.Now(), Wave: identity.New()}, Node: nodeA}
		mustWrite(t, s, ended, long, cancel)
		<-time.After(time.Hour / 2)
		wasTrimmed := s.Status().IsTrimmed
		<-time.After(5 * time.Hour / 2)
		if wasTrimmed || !s.Status().IsTrimmed {
			t.Errorf("it is trimmed before its age: %t, and after it: %t", wasTrimmed, s.Status().IsTrimmed)
		}
		mustWrite(t, s, aged(ended, 3*time.Hour)) // As if from a registrar that keeps more.
		if s.Get(ended.ID()) != nil || len(s.Events(cancel.Event.Wave.String(), 1)) > 0 || s.Get(long.ID()) == nil {
			t.Error("only the run that goes on must be left")
		}
		if reach := time.Since(s.Status().Oldest); reach < time.Hour || reach > time.Hour+2*expireEvery {
			t.Errorf("it claims to reach back %v", reach)
		}
		mustWrite(t, s, reported(journal.Run{ID: long.ID(), State: journal.RunOK, Ended: time.Now()}))
		<-time.After(time.Hour / 2)
		if s.Get(long.ID()) == nil {
			t.Error("the age of a run must count from its end")
		}
		<-time.After(time.Hour)
		s.file.Load().view(func(tx *txn) {
			for _, name := range [][]byte{bucketEntries, bucketBodies, bucketChanges, bucketLists, bucketIDs, bucketSlots, bucketUsage} {
				if n := tx.Bucket(name).bolt.Stats().KeyN; n > 0 {
					t.Errorf("%d keys are left in %s", n, name)
				}
			}
		})
	})
}

func TestChanges_nameEachEntryOnceWithItsLastVersion(t *testing.T) {
	s, other := open(t, Config{}), open(t, Config{})
	var want []Change
	for i := range 5 {
		id := identity.New()
		ended := reported(journal.Run{ID: id, State: journal.RunOK, Label: fmt.Sprint(i)})
		mustWrite(t, s, reported(journal.Run{ID: id, State: journal.RunRunning}))
		mustWrite(t, s, ended)
		want = append(want, Change{ID: id, Version: ended.Version()})
	}
	var got []Change
	var at uint64
	for range 3 {
		var page []Change
		page, at, _ = s.Changes(at, 2)
		got = append(got, page...)
	}
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b Change) bool { return a == b })); diff != "" {
		t.Error(diff)
	}
	mustWrite(t, s, s.Get(want[0].ID))
	if again, _, _ := s.Changes(at, 2); len(again) > 0 {
		t.Errorf("a repeated entry is a change: %v", again)
	}
	mustWrite(t, other, s.Get(want[0].ID), reported(journal.Run{ID: want[1].ID, State: journal.RunRunning}))
	for i, c := range got[:3] {
		if has := other.Has(c.ID, c.Version); has != (i == 0) {
			t.Errorf("the other store has change %d: %v", i, has)
		}
	}
}

// stall holds up the writer of s, until resume is closed.
func stall(s *Store) (resume chan struct{}) {
	isStalled, resume := make(chan struct{}), make(chan struct{})
	s.enqueue(nil, write{apply: func(*txn) error {
		close(isStalled)
		<-resume
		return nil
	}})
	<-isStalled
	return resume
}
