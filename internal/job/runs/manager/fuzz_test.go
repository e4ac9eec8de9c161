package manager

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// stillWorks checks that the manager does a further run. The end of the world checks that nothing is left.
func (w *world) stillWorks() {
	time.Sleep(10 * time.Second)
	w.is(w.start("sleep", 0, runs.Forever), journal.RunOK)
}

func FuzzNotice_leavesTheManagerWorking(f *testing.F) {
	id := identity.UUID{15: 1}
	for _, n := range []queue.Notice{
		{Offers: []queue.Offer{{Subqueue: queue.Subqueue{Actor: "math", Owner: "alice"}, Runs: 2, Endpoints: []string{"sleep"}}}},
		{Expected: []queue.Return{{Run: id, Version: 1}}, Cancels: []queue.Cancel{{ID: id, Run: id, Reason: "why"}}},
		{AsksPosition: true},
	} {
		f.Add(queue.Marshal(n))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var n queue.Notice
		if queue.Unmarshal(data, &n) != nil {
			return
		}
		inWorld(t, Limits{}, func(w *world) {
			w.offer("sleep", 0)
			for i := range n.Offers {
				n.Offers[i].Actor = w.actor.ID() // No mutation would guess it.
			}
			w.manager.receiveNotice("", "", data)
			w.notify(n)
			w.stillWorks()
		})
	})
}

// A cannedDispatcher gives one answer to the first request for runs, and has no runs otherwise.
type cannedDispatcher struct {
	journal.Bus
	answer chan []byte
}

func (d cannedDispatcher) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	r, _, err := queue.DecodeRequest(data)
	if add, ok := r.(*queue.Add); ok {
		return queue.Marshal(queue.Answer{Run: added(add)}), nil
	}
	x, ok := r.(*queue.Exchange)
	if !ok {
		return queue.Marshal(queue.Answer{}), err
	}
	if len(x.Wants) > 0 && len(d.answer) > 0 {
		return <-d.answer, nil
	}
	return queue.Marshal(queue.Answer{Left: make([]int, len(x.Wants))}), nil
}

func FuzzAnswer_leavesTheManagerWorking(f *testing.F) {
	id := identity.UUID{15: 1}
	for _, spec := range []job.Spec{
		{Endpoint: "sleep", Arg: []byte("0"), Options: runopt.Options{Timeout: time.Minute, Retries: new(1)}, Unattended: runs.Forever},
		{Program: &job.ExecArgs{Args: [][]byte{[]byte("a")}}},
	} {
		given := queue.Assignment{
			Run:     journal.Run{ID: id, By: "alice", State: journal.RunQueued, Moves: 1},
			Waiting: queue.Waiting{Request: queue.Marshal(runs.StoredRequest{Spec: spec}), Endpoint: "sleep", Plan: spec.Plan()},
		}
		f.Add(queue.Marshal(queue.Answer{Assigned: []queue.Assignment{given, given}, Left: []int{-1, 2}}))
	}
	f.Add(queue.Marshal(queue.Answer{Assigned: []queue.Assignment{{Want: 1}, {Want: -1}}, Unbegun: []queue.Return{{Run: id}}}))
	f.Add(queue.Marshal(queue.Answer{Cancels: []queue.Cancel{{Run: id}}, Session: queue.Session{Visit: 1, Rollback: 1}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if queue.Unmarshal(data, new(queue.Answer)) != nil {
			return
		}
		inWorld(t, Limits{}, func(w *world) {
			q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
			d := cannedDispatcher{q.Bus, make(chan []byte, 1)}
			d.answer <- data
			q.Bus = d
			subqueue := queue.Subqueue{Actor: "math", Owner: "alice"}
			w.notify(queue.Notice{Offers: []queue.Offer{{Subqueue: subqueue, Runs: 1, Endpoints: []string{"sleep"}, Actor: w.actor.ID()}}})
			w.stillWorks()
			if len(d.answer) > 0 {
				w.Error("the manager has not asked for runs")
			}
		})
	})
}

func FuzzLoggedEnd_isAnEnd(f *testing.F) {
	states := make(map[string]string) // What each seed must be read as.
	for _, c := range []struct{ logged, want string }{{journal.RunOK, journal.RunOK}, {journal.RunRunning, journal.RunLost}} {
		seed, _ := json.Marshal(loggedEnd{Run: journal.Run{State: c.logged}, Frames: 2, Result: []byte("1"), Printed: 1})
		states[string(seed)] = c.want
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		logs, err := runlog.Open(t.TempDir(), runlog.DefaultSize, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		id := identity.New()
		logs.Create(id).Close(data)
		files := logFiles{dir: logs}
		r := files.loadRun(id)
		if want, isSeed := states[string(data)]; isSeed && (r == nil || r.Run.State != want) {
			t.Errorf("got %+v, want a run that is %s", r, want)
		}
		if r != nil && !r.Run.IsOver() {
			t.Errorf("the run is %s", r.Run.State)
		}
	})
}
