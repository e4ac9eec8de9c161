package journal

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
)

// However few runs fit into a message, a list has the newest, each once.
func TestRunQuery_listsEachRunOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var all []Run
		for i := range rapid.IntRange(0, 40).Draw(t, "runs") {
			all = append(all, Run{ID: identity.UUID{byte(i + 1)}, State: RunRunning})
		}
		q := RunQuery{Limit: rapid.IntRange(1, 50).Draw(t, "limit")}
		list, _ := q.List(func(q RunQuery) (RunList, error) {
			page := q.Page(slices.Clone(all))
			for range rapid.IntRange(0, 3).Draw(t, "halvings") {
				page.halve()
			}
			return page, nil
		})
		slices.Reverse(all)
		if !slices.Equal(list.Runs, all[:min(len(all), q.Limit)]) || list.More != (len(all) > q.Limit) {
			t.Fatalf("of %d runs, got %+v", len(all), list)
		}
	})
}
