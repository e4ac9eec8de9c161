package machines

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

func FuzzQuestion_isNarrowedToAnAllowedOne(f *testing.F) {
	id := identity.UUID{15: 1}
	f.Add(queue.Marshal(historyQuestion{Runs: &journal.RunQuery{Limit: 1}}))
	f.Add(queue.Marshal(historyQuestion{Runs: &journal.RunQuery{ID: id.String(), Waits: true}}))
	f.Add(queue.Marshal(historyQuestion{Runs: &journal.RunQuery{By: "alice"}}))
	f.Add(queue.Marshal(queue.Request{Cancel: &queue.Cancel{Run: id}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for topic, r := range rules {
			if r.allows == nil || r.allows(data) {
				continue
			}
			if other := narrowed(topic, data); other != nil && !r.allows(other) {
				t.Errorf("a question about %s has become %x, which is not allowed", topic, other)
			}
		}
	})
}
