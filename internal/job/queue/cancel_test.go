package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestCancel_selectsByAllThatItNames(t *testing.T) {
	t.Parallel()
	r, other := journal.Run{ID: identity.New(), Batch: identity.New(), By: "alice/ci"}, identity.New()
	for c, want := range map[queue.Cancel]bool{
		{}:                               false,
		{Run: r.ID}:                      true,
		{Run: other}:                     false,
		{Batch: r.Batch}:                 true,
		{Batch: other, Owner: "alice"}:   false,
		{Owner: "alice"}:                 true,
		{Owner: "ali"}:                   false,
		{Batch: r.Batch, Owner: "bob"}:   false,
		{Batch: r.Batch, Owner: "alice"}: true,
	} {
		if got := c.Selects(&r); got != want {
			t.Errorf("%+v selects the run: %t", c, got)
		}
	}
}
