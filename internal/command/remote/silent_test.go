package remote

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A findingHistory also finds its runs by their whole ids.
type findingHistory struct{ history }

func (h *findingHistory) Find(ctx context.Context, id string) (journal.Run, error) {
	for _, r := range h.runs {
		if r.ID.String() == id {
			return r, nil
		}
	}
	return h.history.Find(ctx, id)
}

func TestWait_namesOnceEachSilentNodeThatHoldsItUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, batch := new(findingHistory), identity.New()
		uuids := make(map[string]identity.UUID)
		add := func(by, group string, of identity.UUID, node string) identity.UUID {
			r := journal.Run{ID: identity.New(), By: by, Group: group, Batch: of, State: journal.RunQueued}
			if node != "" {
				uuids[node] = identity.New()
				r.Node = identity.NodeID{Name: node, UUID: uuids[node]}
				r.State, r.SettlesAt = journal.RunUnknown, time.Now().Add(time.Hour)
			}
			h.runs = append(h.runs, r)
			return r.ID
		}
		var none identity.UUID
		add("ann", "", batch, "b")
		add("ann", "", batch, "c")
		add("bob", "deploy", none, "d")
		for id, nodes := range map[identity.UUID]string{
			add("ann", "deploy", none, "a"): "a",
			add("ann", "deploy", none, ""):  "a",
			add("ann", "other", none, ""):   "",
			add("ann", "", batch, ""):       "bc",
			batch:                           "bc",
		} {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			notes := ""
			_, _ = Wait(ctx, h, id.String(), func(line string) { notes += line })
			stop()
			for name, uuid := range uuids {
				if got, want := strings.Count(notes, "evict --dead "+uuid.String()), strings.Count(nodes, name); got != want {
					t.Errorf("node %s is named %d times, want %d:\n%s", name, got, want, notes)
				}
			}
			if got := strings.Count(notes, "settled by 2000-01-01T01:00:00Z"); got != len(nodes) {
				t.Errorf("got %d times, want %d:\n%s", got, len(nodes), notes)
			}
		}
	})
}
