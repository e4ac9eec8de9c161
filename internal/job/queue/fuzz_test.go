package queue_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

var (
	fuzzID   = identity.UUID{15: 1}
	fuzzNode = identity.NodeID{Name: "n", UUID: identity.UUID{15: 2}}
	fuzzTime = time.Unix(1e9, 5e8)
	fuzzRun  = journal.Run{ID: fuzzID, By: "alice", Node: fuzzNode, State: journal.RunQueued, Since: fuzzTime}
)

// sameTime allows for the encoding, which rounds to microseconds and holds only a few centuries.
func sameTime(a, b time.Time) bool {
	isRemote := func(t time.Time) bool { return !t.IsZero() && (t.Year() < 1900 || t.Year() > 2200) }
	return isRemote(a) || isRemote(b) || a.Sub(b).Abs() < time.Millisecond
}

// decodeTwice reports whether data decodes into first. It must then be the same in second, after another encoding.
func decodeTwice(t *testing.T, data []byte, first, second any) bool {
	t.Helper()
	if queue.Unmarshal(data, first) != nil {
		return false
	}
	if err := queue.Unmarshal(queue.Marshal(first), second); err != nil {
		t.Fatalf("%+v cannot be passed on: %v", first, err)
	}
	wantSame(t, first, second)
	return true
}

func wantSame(t *testing.T, first, second any) {
	t.Helper()
	if diff := cmp.Diff(first, second, cmpopts.EquateEmpty(), cmpopts.EquateNaNs(), cmp.Comparer(sameTime)); diff != "" {
		t.Fatalf("the encoding has changed the message:\n%s", diff)
	}
}

func FuzzRequest_survivesItsEncoding(f *testing.F) {
	add := queue.Add{Record: journal.RunRecord{Run: fuzzRun}, Waiting: queue.Waiting{
		Request: []byte("request"), Limits: &queue.Limits{Timeout: time.Hour}, Plan: &queue.Plan{Retries: new(0), At: fuzzTime},
	}}
	want := queue.Want{Workers: 2, Defaults: map[string]runopt.Policy{"job": {Retries: 1}}}
	for _, r := range []wireRequest{
		{Sent: fuzzTime, Add: &add},
		{Upload: &queue.Part{ID: fuzzID, Data: []byte("part")}},
		{Exchange: &queue.Exchange{Node: fuzzNode, Wants: []queue.Want{want}, Ended: []journal.RunRecord{add.Record}}},
		{Tree: &queue.Tree{Root: fuzzID, Cancel: &queue.Cancel{Reason: "why"}}},
		{Batch: &queue.BatchChange{ID: fuzzID, Limit: new(0), Paused: new(false)}},
		{Schedule: &queue.ScheduleRequest{Action: queue.PutSchedule, Put: &queue.Schedule{Template: add}}},
	} {
		f.Add(queue.Marshal(r))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		first, sent, err := queue.DecodeRequest(data)
		if err != nil {
			return
		}
		second, sentAgain, err := queue.DecodeRequest(queue.EncodeRequest(first, sent))
		if err != nil {
			t.Fatalf("%+v cannot be passed on: %v", first, err)
		}
		wantSame(t, []any{first, sent}, []any{second, sentAgain})
	})
}

// A cannedBus gives the same answer to every request.
type cannedBus struct {
	journal.Bus
	answer []byte
}

func (b cannedBus) Request(context.Context, string, []byte) ([]byte, error) { return b.answer, nil }

func FuzzAnswer_isNoSuccessIfRefusedOrUnreadable(f *testing.F) {
	for _, a := range []queue.Answer{
		{Refusal: queue.Full, Why: "full"},
		{Assigned: []queue.Assignment{{Run: fuzzRun}}, Left: []int{3}},
		{Status: &queue.Status{Queues: []queue.Queue{{Actor: "farm", Oldest: fuzzTime}}, Silent: []queue.SilentNode{{Node: fuzzNode, SettlesAt: fuzzTime}}}},
	} {
		f.Add(queue.Marshal(a))
	}
	f.Add([]byte{0xa1})
	f.Fuzz(func(t *testing.T, data []byte) {
		var sent queue.Answer
		isRead := decodeTwice(t, data, &sent, new(queue.Answer))
		c := queue.Client{Bus: cannedBus{answer: data}}
		got, err := c.Try(t.Context(), queue.StatusQuery{})
		switch {
		case !isRead:
			if !errors.Is(err, queue.ErrUnanswered) {
				t.Errorf("got %v, want ErrUnanswered", err)
			}
		case sent.Refusal != 0:
			if !queue.IsRefused(err, sent.Refusal) {
				t.Errorf("got %v, want the refusal %d", err, sent.Refusal)
			}
		case err != nil:
			t.Error(err)
		case got.Status != nil:
			queue.DescribeSilent(got.Status.Silent, fuzzTime, strings.TrimSpace)
		}
	})
}
