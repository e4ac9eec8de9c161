package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestParseID_refusesOnlyWhatTheClusterNeeds(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"2489e9ad-2ee2-8e00-8ec9-32d5f69181c0", // Version 8.
		"d41d8cd98f00b204e9800998ecf8427e",     // MD5.
		"01563e3a-b5d3-d676-4c61-efb99302bd5b", // A ULID.
		"00000000-0000-0000-0000-000000000007",
		"00000000-0000-0000-0000-ffffffffffff",
		"00000000-0000-4000-8000-000012345678",
	} {
		if _, err := queue.ParseID(text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
	run := identity.UUID{1}
	for _, text := range []string{
		"00000000-0000-0000-0000-000000000000",
		"ffffffff-ffff-ffff-ffff-ffffffffffff",
		"00000000-0000-f100-0000-000000000007", // A list.
		queue.AttemptID(run, 1).String(),
		queue.RetryID(run, "alice").String(),
		queue.SizeID(run, "alice").String(),
	} {
		if _, err := queue.ParseID(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestParseID_saysWhatAnIDLooksLike(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "order-7", "d41d8cd98f00b204e9800998ecf8427z"} {
		if _, err := queue.ParseID(text); err == nil || !strings.Contains(err.Error(), "not a UUID") {
			t.Errorf("%q gets %v", text, err)
		}
	}
}

func TestNewSortID_isOnlyForARunWhoseIDDoesNotTellItsArrival(t *testing.T) {
	t.Parallel()
	id := identity.New()
	future := id
	future[0]++
	for name, c := range map[string]struct {
		id   identity.UUID
		age  time.Duration
		want bool
	}{
		"a new id":    {id, queue.MaxIDSkew, false},
		"an old id":   {id, 2 * queue.MaxIDSkew, true},
		"a future id": {future, 0, true},
		"no time":     {identity.UUID{6: 0x40, 15: 1}, 0, true},
	} {
		if got := queue.NewSortID(c.id, identity.Born(c.id).Add(c.age)); (got != identity.UUID{}) != c.want {
			t.Errorf("%s: got %v, want a sort id: %t", name, got, c.want)
		}
	}
}

// A client may give a run and a call the same id.
func TestRecordID_keepsACallFromReplacingARun(t *testing.T) {
	t.Parallel()
	id := identity.New()
	ofRun, ofCall := queue.RecordID(&journal.Run{ID: id}), queue.RecordID(&journal.Run{ID: id, Call: true})
	if ofRun != id || ofCall == id || ofCall != queue.CallID(id) {
		t.Errorf("with the id %v, the record of a run has %v, and that of a call %v", id, ofRun, ofCall)
	}
}
