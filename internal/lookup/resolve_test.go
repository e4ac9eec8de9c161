package lookup

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A fixedHistory has some runs, and no batches.
type fixedHistory struct {
	History
	runs  []journal.Run
	doubt string
}

func (h fixedHistory) Page(q journal.RunQuery) journal.RunList {
	page := q.Page(slices.Clone(h.runs))
	page.Doubt = h.doubt
	return page
}

func TestResolver_ignoresRunsThatTheClientMayNotSee(t *testing.T) {
	t.Parallel()
	all := []journal.Run{{ID: identity.UUID{0: 1, 15: 7}, By: "ann"}, {ID: identity.UUID{0: 2, 15: 7}, By: "bob"}}
	for name, tt := range map[string]struct {
		id, doubt string
		rights    Rights
		want      func(error) bool
	}{
		"an observer":      {"000007", "", Rights{}, hasHiddenMatches},
		"an owner":         {"000007", "", Rights{Only: "ann", Sees: "ann"}, func(err error) bool { return err == nil }},
		"a stranger":       {"000007", "", Rights{Only: "eve", Sees: "eve"}, isMissing},
		"during an outage": {"000008", "down", Rights{}, isUnreachable},
		"only visible":     {all[0].ID.String(), "", Rights{Only: "eve"}, isNotOwn},
	} {
		r := Resolver{fixedHistory{runs: all, doubt: tt.doubt}, tt.rights}
		if _, err := r.Run(tt.id); !tt.want(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
