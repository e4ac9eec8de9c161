package postgres

import (
	"bytes"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func keptCancel() *store.Entry {
	return &store.Entry{KeptCancel: &records.KeptCancel{Cancel: queue.Cancel{ID: identity.New(), Owner: "alice"}, Node: node}}
}

// starting returns a run that bypasses the queue, with a key, a batch and arguments.
func starting() *store.Entry {
	e := run("alice", journal.RunQueued)
	r := &e.Record.Run
	r.To = node
	r.Batch = identity.New()
	r.Label = "night"
	e.Record.Key, e.Record.Args = journal.Hash{1}, []byte(`"argument"`)
	return e
}

// loaded returns what leaderTerm opens.
func loaded(t *testing.T, leaderTerm *leaderTerm) (all []*store.Entry) {
	t.Helper()
	check(t, leaderTerm.Open(t.Context(), func(e *store.Entry) { all = append(all, e) }))
	return all
}

func holderOf(t *testing.T, leaderTerm *leaderTerm, e *store.Entry) *journal.Claim {
	t.Helper()
	holders, err := leaderTerm.Holders(t.Context(), []journal.Hash{e.Record.Key})
	check(t, err)
	return holders[0]
}

func TestWithdrawal_W2_leavesNoRecord(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s, e := open(t, url, Config{OnEnd: func(r *journal.Run) { t.Errorf("%+v counts as ended", r) }}), starting()
	leaderTerm, r := lead(t, s), &e.Record.Run
	for _, next := range []*store.Entry{e, store.Withdrawal(r), e} { // The last is an older copy.
		check(t, commit(t, leaderTerm, next))
	}
	for _, q := range []journal.RunQuery{{}, {ID: r.ID.String()}, {ID: journal.Short(r.ID)}, {By: r.By}, {Batch: r.Batch}, {Label: r.Label}, {Active: true}} {
		q.Limit = 10
		if found, _, err := s.Runs(t.Context(), q, func(*store.Entry) bool { return true }); err != nil || len(found) > 0 {
			t.Errorf("%+v finds %v, %v", q, found, err)
		}
	}
	sum := 0
	check(t, s.Tallies(t.Context(), queue.TallyQuery{Batch: r.Batch}, func(t *queue.Tally) { sum += t.Runs }))
	if holder, opened := holderOf(t, leaderTerm, e), loaded(t, leaderTerm); sum != 0 || holder != nil || len(opened) > 0 {
		t.Errorf("its batch has %d runs, its key the holder %+v, and a term opens %v", sum, holder, opened)
	}
	const traces = `SELECT count(*) FROM tandem_entries WHERE pinned OR keyed OR body IS NOT NULL OR node IS NOT NULL OR requested IS NOT NULL`
	if pgtest.Exec(t, url, traces) != "0" {
		t.Error("its row has columns of the run")
	}
	var backup bytes.Buffer
	check(t, s.Backup(t.Context(), &backup, store.Backup{}))
	b, err := store.Read(t.Context(), &backup, func(got *store.Entry) error {
		if !got.IsWithdrawal() {
			t.Errorf("the backup has %+v", got)
		}
		return nil
	})
	if err != nil || b.Entries != 1 {
		t.Errorf("the backup has %d entries, %v; want the withdrawal", b.Entries, err)
	}
}

func TestWithdrawal_W2_yieldsToALaterRun(t *testing.T) {
	t.Parallel()
	s := open(t, pgtest.URL(t), Config{})
	leaderTerm := lead(t, s)
	for _, isCommitted := range []bool{true, false} {
		first, next := starting(), waiting()
		withdrawal := store.Withdrawal(&first.Record.Run)
		next.Record.Run.ID, next.Record.Run.Moves = first.ID(), withdrawal.FirstMoves()
		check(t, commit(t, leaderTerm, first))
		if isCommitted {
			check(t, commit(t, leaderTerm, withdrawal))
		}
		check(t, commit(t, leaderTerm, next))
		write(t, s, withdrawal)
		if got := read(t, s, first); !got.IsWaiting() || got.Waiting == nil || got.Record.Args != nil || holderOf(t, leaderTerm, first) != nil {
			t.Errorf("with the withdrawal (%t), the entry is %+v, or has the earlier key", isCommitted, got)
		}
	}
}

func TestCommit_W11_storesACancelAndThenAKill(t *testing.T) {
	t.Parallel()
	leaderTerm, e := lead(t, open(t, pgtest.URL(t), Config{})), run("alice", journal.RunRunning)
	check(t, commit(t, leaderTerm, e))
	for _, c := range []queue.Cancel{{Reason: "why"}, {Reason: "why", Kill: true}} {
		canceled := *e
		canceled.Cancel = &c
		check(t, commit(t, leaderTerm, &canceled))
		check(t, commit(t, leaderTerm, e))
		if got := loaded(t, leaderTerm)[0].Cancel; got == nil || *got != c {
			t.Errorf("the run has the cancel %+v, want %+v", got, c)
		}
	}
}

func TestOpen_hasEachKeptCancelUntilItIsReleased(t *testing.T) {
	t.Parallel()
	leaderTerm := lead(t, open(t, pgtest.URL(t), Config{}))
	kept := keptCancel()
	released := keptCancel()
	check(t, commit(t, leaderTerm, kept, released))
	check(t, commit(t, leaderTerm, &store.Entry{KeptCancel: released.KeptCancel, Released: true}))
	if got := loaded(t, leaderTerm); len(got) != 1 || *got[0].KeptCancel != *kept.KeptCancel {
		t.Errorf("a term opens %+v, want only %+v", got, kept.KeptCancel)
	}
}
