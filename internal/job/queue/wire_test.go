package queue_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A wireRequest is a request to the queue as it is sent. Its keys must not change within one protocol number.
type wireRequest struct {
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
	Size     *queue.Size            `cbor:"20,keyasint,omitempty"`
	Gone     *queue.Gone            `cbor:"21,keyasint,omitempty"`
	Forecast []identity.UUID        `cbor:"22,keyasint,omitempty"`
	Tree     *queue.Tree            `cbor:"23,keyasint,omitempty"`
	Share    *queue.Share           `cbor:"24,keyasint,omitempty"`
	Loss     *queue.Loss            `cbor:"25,keyasint,omitempty"`
	Waiters  []queue.Waiter         `cbor:"26,keyasint,omitempty"`
	Schedule *queue.ScheduleRequest `cbor:"40,keyasint,omitempty"`
	Declared *queue.Declared        `cbor:"41,keyasint,omitempty"`
}

// MarshalCBOR adds the number of the protocol.
func (w wireRequest) MarshalCBOR() ([]byte, error) {
	type Fields wireRequest
	return queue.Marshal(struct {
		Protocol int `cbor:"0,keyasint"`
		Fields
	}{release.Protocol, Fields(w)}), nil
}

func TestRequest_keepsItsKeys(t *testing.T) {
	t.Parallel()
	add, ids := &queue.Add{Record: journal.RunRecord{Run: fuzzRun}}, []identity.UUID{fuzzID}
	pools, declared := []queue.Pool{{Name: "farm"}}, &queue.Declared{Node: fuzzNode}
	for _, c := range []struct {
		request queue.Request
		message wireRequest
	}{
		{queue.Ping{}, wireRequest{}},
		{add, wireRequest{Add: add}},
		{&queue.Part{ID: fuzzID}, wireRequest{Upload: &queue.Part{ID: fuzzID}}},
		{queue.Fetch{Part: fuzzID}, wireRequest{Fetch: fuzzID}},
		{&queue.Exchange{Renew: ids}, wireRequest{Exchange: &queue.Exchange{Renew: ids}}},
		{&queue.Exchange{Node: fuzzNode}, wireRequest{Exchange: &queue.Exchange{Node: fuzzNode}, IsSample: true}},
		{queue.CancelRuns{Cancel: &queue.Cancel{Run: fuzzID}}, wireRequest{Cancel: &queue.Cancel{Run: fuzzID}}},
		{&queue.Await{Run: fuzzID}, wireRequest{Await: &queue.Await{Run: fuzzID}}},
		{queue.Declare{Pools: pools}, wireRequest{Declare: pools}},
		{queue.Declare{Schedules: declared}, wireRequest{Declared: declared}},
		{&queue.BatchChange{ID: fuzzID}, wireRequest{Batch: &queue.BatchChange{ID: fuzzID}}},
		{queue.Release{}, wireRequest{Release: &queue.Selection{}}},
		{queue.StatusQuery{}, wireRequest{Status: true}},
		{queue.StatusQuery{IsSample: true}, wireRequest{Status: true, IsSample: true}},
		{&queue.Size{Jobs: 3}, wireRequest{Size: &queue.Size{Jobs: 3}}},
		{&queue.Gone{Node: fuzzNode}, wireRequest{Gone: &queue.Gone{Node: fuzzNode}}},
		{queue.Forecast(ids), wireRequest{Forecast: ids, IsSample: true}},
		{&queue.Tree{Root: fuzzID}, wireRequest{Tree: &queue.Tree{Root: fuzzID}}},
		{&queue.Share{Run: fuzzID}, wireRequest{Share: &queue.Share{Run: fuzzID}}},
		{&queue.Loss{Node: fuzzID}, wireRequest{Loss: &queue.Loss{Node: fuzzID}}},
		{queue.Waiters{{Run: fuzzID}}, wireRequest{Waiters: []queue.Waiter{{Run: fuzzID}}, IsSample: true}},
		{&queue.ScheduleRequest{ID: fuzzID}, wireRequest{Schedule: &queue.ScheduleRequest{ID: fuzzID}}},
		{queue.Declare{Pools: pools, Schedules: declared}, wireRequest{Declare: pools, Declared: declared}},
	} {
		c.message.Sent = fuzzTime
		want := queue.Marshal(c.message)
		if got := queue.EncodeRequest(c.request, fuzzTime); !bytes.Equal(got, want) {
			t.Errorf("%T is encoded as %x, want %x", c.request, got, want)
		}
		got, sent, err := queue.DecodeRequest(want)
		wantSame(t, []any{got, sent, err}, []any{c.request, fuzzTime, nil})
	}
}

func TestMessage_withSeveralRequestsIsRefused(t *testing.T) {
	t.Parallel()
	message := wireRequest{Exchange: new(queue.Exchange), Cancel: &queue.Cancel{Owner: "alice"}, Schedule: new(queue.ScheduleRequest)}
	if _, _, err := queue.DecodeRequest(queue.Marshal(message)); !errors.Is(err, queue.ErrSeveralRequests) {
		t.Errorf("got %v, want ErrSeveralRequests", err)
	}
}

func TestMessage_ofAnotherProtocolIsRefused(t *testing.T) {
	t.Parallel()
	for _, protocol := range []int{0, release.Protocol + 1} {
		if _, _, err := queue.DecodeRequest(queue.Marshal(map[int]any{0: protocol, 11: true})); !errors.As(err, new(*release.MismatchError)) {
			t.Errorf("protocol %d: got %v", protocol, err)
		}
	}
}

func TestExchange_W5_needsTheProofOfATermUnlessItIsEmpty(t *testing.T) {
	t.Parallel()
	one := make([]journal.RunRecord, 1)
	for _, x := range []queue.Exchange{
		{Wants: make([]queue.Want, 1)},
		{States: one},
		{Ended: one},
		{Returned: make([]queue.Return, 1)},
		{Renew: make([]identity.UUID, 1)},
		{IsUnsure: true},
		{Input: new(queue.Input)},
	} {
		if queue.IsSample(&x) {
			t.Errorf("%+v is answered without a commit", x)
		}
	}
	if !queue.IsSample(&queue.Exchange{Node: fuzzNode, Seen: new(queue.Position)}) {
		t.Error("a sign of life takes a commit")
	}
}
