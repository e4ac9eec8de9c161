package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// failCall reports that a call of a client of k has failed in an actor on the node at.
func (k *keeper) failCall(at *keeper, actor string, ancestors ...identity.UUID) identity.UUID {
	details := runs.Details{ErrorType: "KeyError", Stack: "secret " + strings.Repeat("line\n", 400)}
	id := identity.New()
	k.ReportCall(&journal.RunRecord{
		Run: journal.Run{
			ID: id, By: "alice", Actor: identity.ActorID{Name: actor, UUID: identity.New(), Node: at.id}, State: journal.RunFailed,
			Reason: "secret", Summary: "secret", Ended: time.Now(), Ancestors: journal.Lineage("").With(ancestors...),
		},
		Args: []byte(`"secret"`), Details: details.Encode(), Output: []journal.RunFrame{{Kind: byte(runs.Stderr), Data: []byte("secret")}},
	})
	return id
}

func idsIn(list []journal.Run) (ids []identity.UUID) {
	for _, r := range list {
		ids = append(ids, r.ID)
	}
	return ids
}

func TestCalls_C1_areFoundOnlyOnRequest(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gate, pool := w.node("gate"), w.node("pool")
		root := identity.New()
		parent := pool.keep(journal.Run{ID: identity.New(), State: journal.RunOK, Ancestors: journal.Lineage("").With(root)})
		pool.report(journal.RunRecord{Run: parent})
		w.pass(time.Second)
		call := gate.failCall(pool, "shop", parent.ID)
		later := pool.run(journal.RunOK)
		w.pass(time.Second)
		r := w.replace("r0")
		for q, want := range map[journal.RunQuery][]identity.UUID{
			{Limit: 9}:                                       {later, parent.ID},
			{Limit: 9, ID: call.String()}:                    nil,
			{Limit: 9, Tree: root}:                           {parent.ID},
			{Limit: 9, Calls: true}:                          {later, call, parent.ID},
			{Limit: 2, Calls: true}:                          {later, call},
			{Limit: 9, Calls: true, Before: call}:            {parent.ID},
			{Limit: 9, Calls: true, ID: journal.Short(call)}: {call},
			{Limit: 9, Calls: true, Tree: root}:              {call, parent.ID},
			{Limit: 9, Calls: true, By: "bob"}:               nil,
		} {
			for _, list := range []journal.RunList{r.Page(q), r.Scan(q)} {
				hasSummary := slices.ContainsFunc(list.Runs, func(r journal.Run) bool { return r.Summary != "" })
				if !slices.Equal(idsIn(list.Runs), want) || list.More != (q.Limit == 2) || list.Doubt != "" || hasSummary {
					w.Errorf("%+v gives %+v, want %v", q, list, want)
				}
			}
		}
		record, err := gate.FindRecord(w.Context(), queue.CallID(call))
		end := runs.RecordedEnd(record.Run, &record)
		if err != nil || !end.Run.Call || end.Run.Node != pool.id || end.ErrorType != "KeyError" || end.Stack == "" || string(record.Text()) != "secret" {
			w.Errorf("its record is %+v, %v", record, err)
		}
	})
}

// A client may give a run the id of the call of another owner, and may read the record of its run.
func TestCalls_C1_shareNoRecordWithARunOfTheSameID(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gate, r := w.node("gate"), w.named("r0")
		call := journal.Run{ID: gate.failCall(gate, "shop"), Call: true}
		run := gate.keep(journal.Run{ID: call.ID, By: "mallory", State: journal.RunOK})
		w.pass(time.Second)
		if record, _ := r.Record(run.ID); record != nil && record.Run.By != run.By {
			w.Errorf("before its report, the run has the record %+v", record.Run)
		}
		gate.report(journal.RunRecord{Run: run, Output: []journal.RunFrame{{Kind: byte(runs.Stdout), Data: []byte("forged")}}})
		w.pass(time.Second)
		if text, err := r.Output(w.Context(), call); string(text) != "secret" || err != nil {
			w.Errorf("the call has the output %q, %v", text, err)
		}
	})
}

func TestCalls_C4_replaceNoOtherEntry(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gate, r := w.node("gate"), w.named("r0")
		derived := identity.UUID{6: 0x80, 15: 1}
		ids := []identity.UUID{identity.New(), derived}
		for _, id := range ids {
			gate.ReportCall(&journal.RunRecord{Run: journal.Run{ID: queue.CallID(id), State: journal.RunFailed}})
		}
		w.pass(time.Second)
		if r.has(ids[0]) || r.has(derived) || r.Status().DroppedCalls != 2 {
			w.Errorf("it has stored a call, or has counted %d as dropped", r.Status().DroppedCalls)
		}
	})
}

func TestCalls_C2_aDropIsCountedWithoutALaterRecord(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.node("gate").DropCall()
		w.pass(time.Second)
		if got := w.named("r0").Status().DroppedCalls; got != 1 {
			w.Errorf("it has counted %d calls as dropped, want 1", got)
		}
	})
}

func TestCalls_C2_aFloodIsBoundedAndCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		r := w.registrar("r0", t.TempDir())
		w.pass(5 * time.Second)
		gate := w.node("gate")
		const flood = 10_000
		var rare identity.UUID
		for i := range flood {
			gate.failCall(gate, fmt.Sprint("entity:flood:", i))
			if i == flood/2 {
				rare = gate.failCall(gate, "rare")
			}
		}
		run := gate.run(journal.RunOK)
		w.pass(time.Second)
		all := journal.RunQuery{Calls: true, States: journal.RunFailed, Limit: flood}
		if record, _ := r.Record(queue.CallID(rare)); record == nil || !r.has(run) {
			w.Error("the flood delays a run, or the call of another function")
		}
		if n := len(r.Scan(all).Runs); n > callsPerSecond+callsPerRound {
			w.Errorf("it has stored %d calls in a second", n)
		}
		w.pass(time.Minute)
		if kept, dropped := len(r.Scan(all).Runs), int(r.Status().DroppedCalls); dropped == 0 || kept+dropped != flood+1 {
			w.Errorf("%d are kept and %d counted as dropped, of %d", kept, dropped, flood+1)
		}
	})
}

func TestCalls_C3_haveDetailsOnlyIfTheirNodeAllowsThat(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gate, pool := w.node("gate"), w.node("pool")
		frozen, dead := w.node("frozen"), w.node("dead")
		pool.AddPrivate(func(a identity.ActorID) bool { return a.Name == "vault" })
		frozen.bus.Stall()
		dead.kill()
		calls := map[identity.UUID]bool{
			gate.failCall(pool, "shop"): true, gate.failCall(pool, "vault"): false, gate.failCall(frozen, "shop"): false, gate.failCall(dead, "shop"): false,
		}
		w.pass(10 * time.Second)
		for id, isPublic := range calls {
			record, _ := w.named("r1").Record(queue.CallID(id))
			if text := string(store.Marshal(record)); strings.Contains(text, "secret") != isPublic || !strings.Contains(text, "KeyError") {
				w.Errorf("public %v, and the record is %.600q", isPublic, text)
			}
		}
	})
}

func TestCalls_C3_keepTheirDetailsIfTheirNodeIsOnlySlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.configure = func(cfg *Config) { cfg.HeardAt = func(identity.NodeID) time.Time { return time.Now() } }
		r := w.registrar("r0", t.TempDir())
		gate, slow := w.node("gate"), w.node("slow")
		w.pass(5 * time.Second)
		slow.bus.Stall()
		id := gate.failCall(slow, "shop")
		w.pass(publicWait + time.Second)
		slow.bus.Release()
		w.pass(time.Second)
		if record, _ := r.Record(queue.CallID(id)); record == nil || record.Args == nil {
			w.Errorf("its record is %+v", record)
		}
	})
}

func TestCalls_outlastAnOutageOfTheRegistrars(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gate := w.node("gate")
		for _, name := range names {
			w.named(name).stop()
		}
		id := gate.failCall(gate, "shop")
		w.pass(5 * time.Second)
		r := w.registrar("r0", "")
		w.registrar("r1", "")
		w.pass(time.Minute)
		if record, doubt := r.Record(queue.CallID(id)); record == nil {
			w.Errorf("it has no record, and the doubt %q", doubt)
		}
	})
}

func TestStore_listsOfCallsAgreeWithAFullScan(t *testing.T) {
	eachStore(t, func(s subject) {
		random := rand.New(rand.NewPCG(1, 2))
		pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
		owners := []string{"alice", "alice/bob", "alice2", "a b", "%"}
		roots := []identity.UUID{{}, identity.New(), identity.New()}
		start := time.Now().Add(-time.Hour)
		var all []journal.Run
		var entries []*store.Entry
		for i := range 300 {
			id, tail := store.FirstID(start.Add(time.Duration(i/3)*time.Second)), identity.New()
			copy(id[6:], tail[6:])
			id[6], id[7] = 0x70, byte(i%3) // Three in each millisecond.
			r := journal.Run{ID: id, By: pick(owners...), State: pick("error", "deadline", "lost"), Ancestors: journal.Lineage("").With(roots[random.IntN(3)])}
			all, entries = append(all, r), append(entries, store.CallEntry(&journal.RunRecord{Run: r}))
		}
		// A client may give a run the id of a call.
		s.write(append(entries, reportOf(journal.Run{ID: all[0].ID, Node: nodeA, State: journal.RunOK}))...)
		slices.Reverse(all)
		for range 100 {
			some := all[random.IntN(len(all))].ID
			q := journal.RunQuery{Limit: 1 + random.IntN(40)}
			for _, set := range []func(){
				func() { q.By = pick(owners...) }, func() { q.Tree = roots[1] }, func() { q.States = pick("ok", "queued,error", "lost,deadline") },
				func() { q.Before = some }, func() { q.Since = identity.Born(some).Add(-time.Minute) }, func() { q.Until = identity.Born(some) },
				func() { q.ID = pick(some.String(), strings.ToUpper(some.String()[29:])) }, func() { q.Tree = some },
			} {
				if random.IntN(5) == 0 {
					set()
				}
			}
			want := slices.DeleteFunc(slices.Clone(all), func(r journal.Run) bool { return !q.Selects(&r) })
			got, more, err := s.Calls(s.Context(), q)
			s.want(fmt.Sprintf("%+v", q), []any{idsIn(got), more, err}, []any{idsIn(want[:min(len(want), q.Limit)]), len(want) > q.Limit, nil})
		}
		found, _, err := s.Runs(s.Context(), journal.RunQuery{Limit: 9}, func(*store.Entry) bool { return true })
		s.want("the runs", len(s.found(found, err)), 1)
	})
}
