package queue_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A request050 is a request to the queue as release 0.5.0 declares it.
type request050 struct {
	Sent     time.Time              `cbor:"1,keyasint"`
	Add      *queue.Add             `cbor:"2,keyasint,omitempty"`
	Upload   *queue.Part            `cbor:"3,keyasint,omitempty"`
	Fetch    identity.UUID          `cbor:"4,keyasint,omitzero"`
	Exchange *queue.Exchange        `cbor:"5,keyasint,omitempty"`
	Cancel   *queue.Cancel          `cbor:"6,keyasint,omitempty"`
	Await    *queue.Await           `cbor:"7,keyasint,omitempty"`
	Declare  []queue.Pool           `cbor:"8,keyasint,omitempty"`
	Batch    *queue.BatchChange     `cbor:"9,keyasint,omitempty"`
	Release  *queue.Selection       `cbor:"10,keyasint,omitempty"`
	Status   bool                   `cbor:"11,keyasint,omitempty"`
	IsSample bool                   `cbor:"13,keyasint,omitempty"`
	Claim    *journal.Claim         `cbor:"14,keyasint,omitempty"`
	Start    *queue.Add             `cbor:"15,keyasint,omitempty"`
	Size     *queue.Size            `cbor:"20,keyasint,omitempty"`
	Gone     *queue.Gone            `cbor:"21,keyasint,omitempty"`
	Forecast []identity.UUID        `cbor:"22,keyasint,omitempty"`
	Tree     *queue.Tree            `cbor:"23,keyasint,omitempty"`
	Join     *journal.Run           `cbor:"24,keyasint,omitempty"`
	Loss     *queue.Loss            `cbor:"25,keyasint,omitempty"`
	Waiters  []queue.Waiter         `cbor:"26,keyasint,omitempty"`
	Schedule *queue.ScheduleRequest `cbor:"40,keyasint,omitempty"`
	Declared *queue.Declared        `cbor:"41,keyasint,omitempty"`
}

func TestRequest_hasTheBytesOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	add, ids := &queue.Add{Record: journal.RunRecord{Run: fuzzRun}}, []identity.UUID{fuzzID}
	pools, declared := []queue.Pool{{Name: "farm"}}, &queue.Declared{Node: fuzzNode}
	for _, c := range []struct {
		request queue.Request
		old     request050
	}{
		{queue.Ping{}, request050{}},
		{add, request050{Add: add}},
		{&queue.Part{ID: fuzzID}, request050{Upload: &queue.Part{ID: fuzzID}}},
		{queue.Fetch{Part: fuzzID}, request050{Fetch: fuzzID}},
		{&queue.Exchange{Node: fuzzNode}, request050{Exchange: &queue.Exchange{Node: fuzzNode}}},
		{queue.CancelRuns{Cancel: &queue.Cancel{Run: fuzzID}}, request050{Cancel: &queue.Cancel{Run: fuzzID}}},
		{&queue.Await{Run: fuzzID}, request050{Await: &queue.Await{Run: fuzzID}}},
		{queue.Declare{Pools: pools}, request050{Declare: pools}},
		{queue.Declare{Schedules: declared}, request050{Declared: declared}},
		{&queue.BatchChange{ID: fuzzID}, request050{Batch: &queue.BatchChange{ID: fuzzID}}},
		{queue.Release{}, request050{Release: &queue.Selection{}}},
		{queue.StatusQuery{}, request050{Status: true}},
		{queue.StatusQuery{IsSample: true}, request050{Status: true, IsSample: true}},
		{queue.ClaimKey{Claim: &journal.Claim{Run: fuzzID}}, request050{Claim: &journal.Claim{Run: fuzzID}}},
		{&queue.Size{Jobs: 3}, request050{Size: &queue.Size{Jobs: 3}}},
		{&queue.Gone{Node: fuzzNode}, request050{Gone: &queue.Gone{Node: fuzzNode}}},
		{queue.Forecast(ids), request050{Forecast: ids, IsSample: true}},
		{&queue.Tree{Root: fuzzID}, request050{Tree: &queue.Tree{Root: fuzzID}}},
		{queue.Join{Run: &fuzzRun}, request050{Join: &fuzzRun}},
		{&queue.Loss{Runs: ids}, request050{Loss: &queue.Loss{Runs: ids}}},
		{queue.Waiters{{Run: fuzzID}}, request050{Waiters: []queue.Waiter{{Run: fuzzID}}, IsSample: true}},
		{&queue.ScheduleRequest{ID: fuzzID}, request050{Schedule: &queue.ScheduleRequest{ID: fuzzID}}},
		{queue.Declare{Pools: pools, Schedules: declared}, request050{Declare: pools, Declared: declared}},
	} {
		c.old.Sent = fuzzTime
		want := queue.Marshal(c.old)
		if got := queue.EncodeRequest(c.request, fuzzTime); !bytes.Equal(got, want) {
			t.Errorf("%T is encoded as %x, want %x", c.request, got, want)
		}
		got, sent, err := queue.DecodeRequest(want)
		wantSame(t, []any{got, sent, err}, []any{c.request, fuzzTime, nil})
	}
}

func TestDecodeRequest_takesAStartForAnAdd(t *testing.T) {
	t.Parallel()
	add := &queue.Add{Checked: true}
	got, _, err := queue.DecodeRequest(queue.Marshal(request050{Start: add}))
	wantSame(t, []any{got, err}, []any{add, nil})
}

func TestDecodeRequest_unwrapsWhatRelease060HasWrapped(t *testing.T) {
	t.Parallel()
	add := &queue.Add{Waiting: queue.Waiting{Plan: &queue.Plan{Extras: queue.Extras{IsAfterList: true}}}}
	got, _, err := queue.DecodeRequest(queue.Marshal(map[int]any{50: request050{Add: add}}))
	wantSame(t, []any{got, err}, []any{add, nil})
}

func TestMessage_withSeveralRequestsIsRefusedAndHidesNone(t *testing.T) {
	t.Parallel()
	old := request050{Exchange: new(queue.Exchange), Cancel: &queue.Cancel{Owner: "alice"}, Schedule: new(queue.ScheduleRequest)}
	if _, _, err := queue.DecodeRequest(queue.Marshal(old)); !errors.Is(err, queue.ErrSeveralRequests) {
		t.Errorf("got %v, want ErrSeveralRequests", err)
	}
	got, _ := queue.RequestsIn(queue.Marshal(old))
	wantSame(t, got, []queue.Request{old.Exchange, queue.CancelRuns{Cancel: old.Cancel}, old.Schedule})
}
