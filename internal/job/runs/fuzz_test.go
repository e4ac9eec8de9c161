package runs

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func FuzzRecord_isRepeatedShownAndHidden(f *testing.F) {
	details := Details{Stack: "stack", Exit: &storedExit{Status: 1}, Log: &RecordedLog{Frames: 1, Data: AppendFrame(nil, Stdout, []byte("text"))}}
	for _, spec := range []*job.Spec{
		{Arg: []byte(`{"n":1}`), Options: runopt.Options{Timeout: time.Hour, Retries: new(2)}},
		{Program: &job.ExecArgs{Args: [][]byte{{0xff}}, Env: map[string]string{"A": "b"}}},
	} {
		f.Add(argumentsOf(spec), optionsOf(spec, false), details.Encode())
	}
	f.Fuzz(func(t *testing.T, args, settings, end []byte) {
		r := &journal.RunRecord{Run: journal.Run{State: journal.RunFailed}, Args: args, Options: settings, Details: end}
		NoteInput(r, job.Input{End: true})
		spec, err := SpecOf(r, map[string]string{"A": "b"}, true)
		if err != nil && !errors.As(err, new(*NotKeptError)) {
			t.Errorf("got %v, want a NotKeptError", err)
		}
		RecordOf(identity.UUID{}, identity.ActorID{}, "alice", &spec, false)
		useLog(r)
		HideDetails(r, "hidden")
		if got := RecordedEnd(r.Run, r); got.Stack != "" || got.Run.Reason != "hidden" {
			t.Errorf("the hidden end is %+v", got)
		}
	})
}

func FuzzIDQuestion_getsAReadableAnswer(f *testing.F) {
	run := journal.Run{ID: identity.UUID{15: 1}, Batch: identity.UUID{15: 2}, By: "alice"}
	f.Add(queue.Marshal(idQuestion{ID: run.ID.String(), RunOwner: "alice"}))
	f.Add(queue.Marshal(idQuestion{ID: "000002", BatchOwner: "alice"}))
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		return q.Page([]journal.Run{run}), nil
	}
	batches := func(string, string) ([]identity.UUID, error) { return []identity.UUID{run.Batch}, nil }
	f.Fuzz(func(t *testing.T, data []byte) {
		var q idQuestion
		if queue.Unmarshal(data, &q) != nil || !journal.IsID(q.ID) {
			return
		}
		a, err := q.answer(t.Context(), list, batches)
		if err := errors.Join(err, queue.Unmarshal(queue.Marshal(a), new(idAnswer))); err != nil {
			t.Error(err)
		}
	})
}
