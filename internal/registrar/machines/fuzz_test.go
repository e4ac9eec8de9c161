package machines

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func FuzzQuestion_isNarrowedToAnAllowedOne(f *testing.F) {
	id := identity.UUID{15: 1}
	for i, c := range []struct {
		topic    string
		question any
		want     string
	}{
		{"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: id.String()}}, "allowed"},
		{"history", journal.HistoryQuestion{Runs: &journal.RunQuery{Limit: 1}}, "narrowed"},
		{"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: id.String(), Waits: true}}, "narrowed"},
		{"history", journal.HistoryQuestion{Runs: &journal.RunQuery{By: "alice"}}, "refused"},
		{"history", journal.HistoryQuestion{Runs: &journal.RunQuery{By: "alice", Waits: true}}, "refused"},
		{"queue", wireRequest{Cancel: &queue.Cancel{Run: id}}, "allowed"},
		{"queue", wireRequest{Status: true}, "refused"},
	} {
		seed := queue.Marshal(c.question)
		got := "refused"
		if rules()[c.topic].allows(seed) {
			got = "allowed"
		} else if narrowed(c.topic, seed) != nil {
			got = "narrowed"
		}
		if got != c.want {
			f.Fatalf("seed %d is %s, want it %s", i, got, c.want)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for topic, r := range rules() {
			if r.allows == nil || r.allows(data) {
				continue
			}
			if other := narrowed(topic, data); other != nil && !r.allows(other) {
				t.Errorf("a question about %s has become %x, which is not allowed", topic, other)
			}
		}
	})
}
