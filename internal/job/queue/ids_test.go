package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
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
