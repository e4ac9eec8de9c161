package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestRequestHashes_matchAfterTheyWereStored(t *testing.T) {
	t.Parallel()
	stored := queue.JoinHashes(queue.RequestHashes{{1}, {2}, {3}}.Split())
	if !stored.Matches(queue.RequestHashes{{4}, {3}}) || stored.Matches(queue.RequestHashes{{4}, {5}}) {
		t.Errorf("the store has %v", stored)
	}
	if request, aliases := queue.RequestHashes(nil).Split(); request != (journal.Hash{}) || aliases != nil {
		t.Errorf("a request without hashes is stored with %v and %v", request, aliases)
	}
}
