package postgres

import (
	"bytes"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// withResult returns a run that has succeeded, and a piece of a large result for it.
func withResult(change func(*journal.Run)) []*store.Entry {
	e := run("alice", journal.RunOK)
	e.Record.Result = bytes.Repeat([]byte("1"), 10<<10)
	change(&e.Record.Run)
	return []*store.Entry{e, {Note: &store.Note{
		ID: queue.FetchPiece{Run: e.ID()}.ID(), Kind: store.NotePiece, Expiry: store.ExpiresAsContent, Owner: "alice",
		Data: e.Record.Result, ResultOf: store.LineageOf(&e.Record.Run),
	}}}
}

func TestPrune_P6_keepsWhatOpenStepsNeed(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Size: 400 << 10, Age: time.Hour})
	single, member := identity.New(), identity.New()
	batch, root := identity.New(), identity.New()
	list := []identity.UUID{single, member}
	needed := []*store.Entry{{Note: &store.Note{
		ID: queue.ListRecordID(runopt.ListID(list), "alice"), Kind: store.NoteAttempt, Owner: "alice", Data: queue.Marshal(queue.ListRecord(list, "alice")),
	}}}
	var steps []*store.Entry
	for after, change := range map[identity.UUID]func(*journal.Run){
		single:              func(r *journal.Run) { r.ID = single },
		runopt.ListID(list): func(r *journal.Run) { r.ID = member },
		batch:               func(r *journal.Run) { r.Batch = batch },
		root:                func(r *journal.Run) { r.Ancestors = r.Ancestors.With(root) },
	} {
		step := run("alice", journal.RunRunning)
		step.Record.Run.After = after
		steps, needed = append(steps, step), append(needed, withResult(change)...)
	}
	input, retry := identity.New(), run("alice", journal.RunRunning)
	retry.Record.Run.Repeats, retry.Record.Options = identity.New(), []byte(`{"inputs":{"id":"`+input.String()+`"}}`)
	steps, needed = append(steps, retry), append(needed, withResult(func(r *journal.Run) { r.ID = input })...)
	unneeded := withResult(func(*journal.Run) {})
	write(t, s, append(append(steps, unneeded...), needed...)...)
	isWhole := func(e *store.Entry) bool {
		got := read(t, s, e)
		return got != nil && (got.Note != nil && got.Note.Data != nil || got.Record != nil && got.Record.Result != nil)
	}
	want := func(when string, areKept bool) {
		t.Helper()
		prune(t, s)
		for i, e := range needed {
			if isWhole(e) != areKept {
				t.Errorf("%s, entry %d is whole: %t", when, i, !areKept)
			}
		}
	}
	var others []*store.Entry
	for range 700 {
		others = append(others, run("alice", journal.RunOK))
	}
	write(t, s, others...)
	want("in a full history", true)
	check(t, s.countNeeded(t.Context()))
	if spared := s.Needed()[store.AccountOf("alice")]; spared < 80<<10 || isWhole(unneeded[1]) || read(t, s, unneeded[0]) != nil {
		t.Errorf("the history spares %d bytes, or keeps what no step needs", spared)
	}
	const age = `UPDATE tandem_entries SET changed = changed - interval '2 hours'`
	pgtest.Exec(t, url, age)
	want("after their age", true)
	for _, step := range steps {
		end := moved(step, 1)
		end.Record.Run.State = journal.RunOK
		write(t, s, end)
	}
	pgtest.Exec(t, url, age)
	want("after the steps", false)
	check(t, s.countNeeded(t.Context()))
	if spared := s.Needed().Sum(); spared > 0 {
		t.Errorf("after the steps, the history spares %d bytes", spared)
	}
}

func TestPrune_P6_leavesTimeToRetryAFailedStep(t *testing.T) {
	t.Parallel()
	s, url := openUnpruned(t, Config{Size: 400 << 10, Age: 3 * store.KeyAge})
	inputs := make(map[string][]*store.Entry)
	for _, state := range []string{journal.RunFailed, journal.RunOK} {
		inputs[state] = withResult(func(*journal.Run) {})
		write(t, s, inputs[state]...)
	}
	pgtest.Exec(t, url, `UPDATE tandem_entries SET changed = changed - interval '1 hour'`)
	for range 25 {
		write(t, s, withResult(func(*journal.Run) {})...)
	}
	for state, input := range inputs {
		step := run("alice", state)
		step.Record.Run.After, step.Record.Run.Ended = input[0].ID(), time.Now()
		write(t, s, step)
	}
	prune(t, s)
	for state, input := range inputs {
		result, piece := read(t, s, input[0]).Record.Result, read(t, s, input[1])
		hasPiece := piece != nil && piece.Note.Data != nil
		if want := state == journal.RunFailed; (result != nil) != want || hasPiece != want {
			t.Errorf("after a step that is %s, the result has %d bytes, and its piece is kept: %t", state, len(result), hasPiece)
		}
	}
}
