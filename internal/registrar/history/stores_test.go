package history

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/transport"
)

// The tests of this file and of shared_test.go run against both stores.

// A subject is a store under test.
type subject struct {
	*testing.T
	Store
}

func eachStore(t *testing.T, test func(s subject)) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) Store{
		"file":     openFile,
		"database": func(t *testing.T) Store { return openDatabase(t, pgtest.URL(t), postgres.Config{}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			defer s.Close()
			test(subject{t, s})
		})
	}
}

// openFile returns the store of a lone registrar.
func openFile(t *testing.T) Store {
	bus := transport.NewMemory().Attach()
	t.Cleanup(func() { bus.Close() })
	s := replica.Open(replica.Config{File: store.Config{Size: store.DefaultSize}, Bus: bus, Self: Registrar{ID: identity.New()}, Group: func() Group { return Group{Size: 1, IsReady: true} }})
	return sure[Store](t)(s, s.Serve())
}

func openDatabase(t *testing.T, url string, cfg postgres.Config) *postgres.Store {
	t.Helper()
	cfg.Timeout = testkit.Timeout
	cfg.Address = sure[*postgres.Address](t)(postgres.ParseAddress(url))
	return sure[*postgres.Store](t)(postgres.Open(cfg))
}

// sure returns a function that fails the test after an error.
func sure[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func (s subject) write(entries ...*store.Entry) {
	s.Helper()
	if err := s.Write(s.Context(), entries); err != nil {
		s.Fatal(err)
	}
}

func (s subject) found(entries []*store.Entry, err error) []*store.Entry {
	s.Helper()
	return sure[[]*store.Entry](s.T)(entries, err)
}

func (s subject) whole(id identity.UUID) *store.Entry {
	s.Helper()
	return s.found(s.Get(s.Context(), []identity.UUID{id}, true))[0]
}

// lead begins a leader term, which the caller must close.
func (s subject) lead() dispatch.LeaderTerm {
	s.Helper()
	return sure[dispatch.LeaderTerm](s.T)(s.Lead(s.Context()))
}

func (s subject) holder(term dispatch.LeaderTerm, key journal.Hash) *journal.Claim {
	s.Helper()
	return sure[[]*journal.Claim](s.T)(term.Holders(s.Context(), []journal.Hash{key}))[0]
}

func (s subject) want(what string, got, want any) {
	s.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		s.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

var nodeA, nodeB = identity.NodeID{Name: "a", UUID: identity.UUID{1}}, identity.NodeID{Name: "b", UUID: identity.UUID{2}}

func reportOf(r journal.Run) *store.Entry {
	return &store.Entry{Record: &journal.RunRecord{Run: r, Args: []byte(`"argument"`)}, Source: store.FromReport}
}

func TestStore_endsWithTheLastReportInAnyOrder(t *testing.T) {
	eachStore(t, func(s subject) {
		var histories [][]*store.Entry
		for range 40 {
			id := identity.New()
			on := func(node identity.NodeID, moves int, state string, source store.Source) *store.Entry {
				r := journal.Run{ID: id, Node: node, Moves: moves, State: state}
				if source == store.FromReport {
					return reportOf(r)
				}
				return partialEntry(r, source)
			}
			all := []*store.Entry{
				on(nodeA, 0, journal.RunQueued, store.FromEvent), on(nodeA, 0, journal.RunQueued, store.FromReport), on(nodeA, 0, journal.RunLost, store.FromReport),
				on(nodeB, 1, journal.RunRunning, store.FromReport), on(nodeB, 1, journal.RunOK, store.FromList), on(nodeB, 1, journal.RunOK, store.FromReport),
			}
			rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			histories = append(histories, all)
		}
		for step := range histories[0] {
			var entries []*store.Entry
			for _, all := range histories {
				entries = append(entries, all[step])
			}
			s.write(entries...)
		}
		for _, all := range histories {
			want := reportOf(journal.Run{ID: all[0].ID(), Node: nodeB, Moves: 1, State: journal.RunOK})
			s.want("the record", s.whole(want.ID()).Record, want.Record)
		}
	})
}

func TestStore_keepsWhatOnlyAnEarlierEntryHas(t *testing.T) {
	eachStore(t, func(s subject) {
		run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning, Label: "night"}
		first := reportOf(run)
		first.Record.Key = journal.Hash{1}
		s.write(first)
		s.write(partialEntry(journal.Run{ID: run.ID, Node: nodeA, State: journal.RunOK}, store.FromEvent))
		if r := s.whole(run.ID).Record; r.Run.State != journal.RunOK || r.Run.Label != "night" || string(r.Args) != `"argument"` {
			s.Errorf("after the event it has %+v", r)
		}
		run.State = journal.RunOK
		s.write(reportOf(run))
		s.want("the key", s.whole(run.ID).Record.Key, journal.Hash{1})
		if head := s.found(s.Get(s.Context(), []identity.UUID{identity.New(), run.ID}, false)); head[0] != nil || head[1].Record.Args != nil {
			s.Errorf("the heads are %+v and %+v", head[0], head[1].Record)
		}
	})
}

func TestStore_listsAgreeWithAFullScan(t *testing.T) {
	eachStore(t, func(s subject) {
		random := rand.New(rand.NewPCG(1, 2))
		pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
		long := strings.Repeat("é", 3000)
		owners := []string{"alice", "alice/bob", "alice/bob/c", "alice2", "nul\x00", "nul\xff", "%"}
		labels, batches := []string{"", "a", "a\x00", "a\xfe", long, long + "x"}, []identity.UUID{{}, identity.New(), identity.New()}
		start := time.Now().Add(-time.Hour)
		var all []*store.Entry
		for i := range 300 {
			id, tail := store.FirstID(start.Add(time.Duration(i)*time.Second)), identity.New()
			copy(id[6:], tail[6:])
			all = append(all, reportOf(journal.Run{
				ID: id, Node: nodeA, By: pick(owners...), Label: pick(labels...), Batch: batches[random.IntN(3)], Reason: pick(labels...),
				State: pick(journal.RunQueued, journal.RunRunning, journal.RunOK, journal.RunFailed), Ended: time.Unix(random.Int64N(2)<<38, 0),
			}))
			if i%3 == 0 { // Its client has chosen an id, which is lower or higher than all others.
				all[i].SortID, all[i].Record.Run.ID[0] = id, byte(i%4*2)
			}
		}
		s.write(all[:200]...)
		s.Put(all, nil) // A read sees that, too.
		slices.Reverse(all)
		for range 60 {
			picked := all[random.IntN(len(all))]
			some, key := picked.ID(), picked.SortKey()
			q := journal.RunQuery{Limit: 1 + random.IntN(40)}
			for _, set := range []func(){
				func() { q.By = pick(owners...) }, func() { q.Label = pick(labels...) }, func() { q.Batch = batches[1] },
				func() { q.States = pick("ok", "queued,error", "lost", "unknown,ok") }, func() { q.Active = true }, func() { q.Before = key },
				func() { q.Since = identity.Born(key).Add(-time.Minute) }, func() { q.Until = identity.Born(key) },
				func() {
					q = journal.RunQuery{ID: pick(some.String(), journal.Short(some), strings.ToUpper(some.String()[29:])), Limit: 2}
				},
			} {
				if random.IntN(5) == 0 {
					set()
				}
			}
			selects := func(e *store.Entry) bool { return e.IsSelected(&q, &e.Record.Run) }
			want := slices.DeleteFunc(slices.Clone(all), func(e *store.Entry) bool { return !selects(e) })
			got, more, err := s.Runs(s.Context(), q, selects)
			if err != nil || more != (len(want) > q.Limit) || !slices.Equal(idsOf(got), idsOf(want[:min(len(want), q.Limit)])) {
				s.Fatalf("%+.40v: %d runs, more %v, error %v; want the first of %d", q, len(got), more, err, len(want))
			}
		}
		s.want("a reason", s.whole(all[0].ID()).Record.Run.Reason, all[0].Record.Run.Reason)
	})
}

func TestStore_findsBatchesAndEventsByTheEndsOfIDs(t *testing.T) {
	eachStore(t, func(s subject) {
		batch, wave := identity.New(), identity.New()
		twin := batch
		twin[11]++
		var events []*store.Entry
		for i, of := range []identity.UUID{batch, batch, twin, identity.New()} {
			s.write(reportOf(journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunOK, Batch: of}))
			e := &journal.Event{Kind: journal.ProcessStep, Seq: uint64(i), Time: time.Now().Add(time.Duration(i) * time.Second), Wave: wave, Context: of}
			events = append(events, &store.Entry{Event: e, Node: nodeA})
		}
		s.write(events...)
		for id, want := range map[string]int{batch.String(): 1, batch.String()[28:]: 2, wave.String(): 0} {
			s.want("batches of "+id, len(s.tallies(queue.TallyQuery{Digits: id})), want)
		}
		slices.Reverse(events)
		s.want("events of the cancel", idsOf(s.found(s.Events(s.Context(), journal.Short(wave), 3))), idsOf(events[:3]))
		s.want("events of a context", idsOf(s.found(s.Events(s.Context(), batch.String(), 9))), idsOf(events[2:]))
	})
}

func TestStore_findsWhatNodesHave(t *testing.T) {
	eachStore(t, func(s subject) {
		running := reportOf(journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning})
		offered := reportOf(journal.Run{ID: identity.New(), Node: nodeA, To: nodeB, State: journal.RunQueued})
		waiting := reportOf(journal.Run{ID: identity.New(), Stored: true, State: journal.RunQueued})
		s.write(running, offered, waiting, reportOf(journal.Run{ID: identity.New(), Node: nodeB, State: journal.RunOK}))
		var cancels []records.KeptCancel
		for i := range 3 {
			c := queue.Cancel{ID: identity.UUID{1, byte(i)}, Run: running.ID(), Span: [25]byte{1, byte(i)}}
			cancels = append(cancels, records.KeptCancel{Cancel: c, Node: nodeB})
			e := &store.Entry{KeptCancel: new(cancels[i])}
			if i == 0 { // As release 0.7.0 has stored it.
				e.CancelSpan, e.KeptCancel.Span = e.KeptCancel.Span, [25]byte{}
			}
			s.write(e)
		}
		nodes := sure[map[identity.UUID]bool](s.T)
		s.want("busy nodes", nodes(s.BusyNodes(s.Context())), map[identity.UUID]bool{nodeA.UUID: true})
		s.want("open runs", idsOf(s.found(s.OpenOn(s.Context(), nodeA.UUID, 9))), []identity.UUID{offered.ID(), running.ID()})
		term := s.lead()
		defer term.Close()
		kept := func() (all []records.KeptCancel) {
			s.want("the load", term.Open(s.Context(), func(e *store.Entry) {
				if e.KeptCancel != nil {
					all = append(all, *e.KeptCancel)
				}
			}), nil)
			slices.SortFunc(all, func(a, b records.KeptCancel) int { return bytes.Compare(a.ID[:], b.ID[:]) })
			return all
		}
		s.want("cancels", kept(), cancels)
		s.write(&store.Entry{KeptCancel: &cancels[2], Released: true})
		s.write(&store.Entry{KeptCancel: &cancels[2]})
		s.want("cancels after a release", kept(), cancels[:2])
	})
}

func TestStore_K6_holdsAKeyForItsTime(t *testing.T) {
	eachStore(t, func(s subject) {
		term := s.lead()
		defer term.Close()
		old := store.KeyAge + time.Hour
		for i, c := range []struct {
			claimAge          time.Duration
			isReleased        bool
			state             string // Of a record without a key, if there is one.
			runAge            time.Duration
			isHeld, isStarted bool
		}{
			{isHeld: true},
			{isReleased: true},
			{claimAge: old},
			{claimAge: store.KeyAge - time.Hour, state: journal.RunRunning, isHeld: true, isStarted: true},
			{claimAge: store.KeyAge - time.Hour, state: journal.RunOK, runAge: time.Hour, isHeld: true, isStarted: true},
			{claimAge: old, state: journal.RunOK, runAge: old},
		} {
			claim := journal.Claim{Key: journal.Hash{byte(i + 1)}, Run: identity.New(), Attempt: identity.New(), Node: nodeA}
			s.write(&store.Entry{Claim: &claim, Released: c.isReleased, Age: c.claimAge})
			if c.state != "" {
				e := partialEntry(journal.Run{ID: claim.Run, Node: nodeA, State: c.state}, store.FromList)
				e.Age = c.runAge
				s.write(e)
			}
			holder := s.holder(term, claim.Key)
			if (holder != nil) != c.isHeld || c.isHeld && (holder.Run != claim.Run || holder.Started != c.isStarted) {
				s.Errorf("%+v: the holder is %+v", c, holder)
			}
		}
	})
}

func TestStore_H4_opensNoRunThatWasDeclaredLost(t *testing.T) {
	eachStore(t, func(s subject) {
		run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunLost}
		s.write(partialEntry(run, store.Declared))
		run.State, run.Moves = journal.RunRunning, 3
		s.write(reportOf(run))
		s.want("the state", s.whole(run.ID).Record.Run.State, journal.RunLost)
	})
}

func TestStore_backsUpEachKindOfEntry(t *testing.T) {
	eachStore(t, func(s subject) {
		waiting := reportOf(journal.Run{ID: identity.New(), Stored: true, State: journal.RunQueued})
		waiting.Waiting = &queue.Waiting{Request: []byte("request")}
		canceled := reportOf(journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning})
		canceled.Cancel = &queue.Cancel{ID: identity.New(), Run: canceled.ID(), Reason: "mistake"}
		entries := []*store.Entry{
			waiting,
			{Note: &store.Note{ID: identity.New(), Kind: store.NotePart, Data: []byte("part")}},
			{Note: &store.Note{
				ID: identity.New(), Kind: store.NotePiece, Expiry: store.ExpiresAsContent, Data: []byte("piece"), ResultOf: &store.Lineage{Run: waiting.ID()},
			}},
			{Claim: &journal.Claim{Key: journal.Hash{1}, Attempt: identity.New(), Run: waiting.ID()}, Released: true},
			{KeptCancel: &records.KeptCancel{Cancel: queue.Cancel{ID: identity.New(), Run: waiting.ID()}, Node: nodeA}},
			canceled, store.Withdrawal(&journal.Run{ID: identity.New(), By: "alice"}),
			{Event: &journal.Event{Kind: journal.ProcessStep, Time: time.Now().Truncate(time.Second), Wave: identity.New()}, Node: nodeA},
		}
		for range 600 { // More than a page.
			entries = append(entries, reportOf(journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunOK}))
		}
		want := make(map[identity.UUID]string)
		for _, e := range entries {
			want[e.ID()] = fmt.Sprintf("%x", store.Marshal(e))
		}
		s.write(entries...)
		var backup bytes.Buffer
		got := make(map[identity.UUID]string)
		failure := s.Backup(s.Context(), &backup, store.Backup{})
		b, err := store.Read(s.Context(), &backup, func(e *store.Entry) error {
			e.Age = 0
			got[e.ID()] = fmt.Sprintf("%x", store.Marshal(e))
			return nil
		})
		s.want("the backup", []any{errors.Join(failure, err), b.Entries, got}, []any{nil, len(want), want})
	})
}
