package manager

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// maxExcerpt is how many bytes of frames an excerpt has at most.
const maxExcerpt = 256 << 10

// peek serves [runs.PeekRun].
func (m *Manager) peek(_ context.Context, a runs.Attachment) (g runs.Excerpt, _ error) {
	r, _ := m.find(a.ID) // Without the run, the reader attaches, and so learns more.
	if r == nil {
		return g, nil
	}
	state := m.tell(r)
	if state.State == journal.RunQueued {
		return g, nil
	}
	a.View.NoFollow = true
	at := m.newCursor(r, a.View)
	g = runs.Excerpt{At: at.At, Last: at.To, Run: state}
	for size := 0; g.At < g.Last; g.At = at.At {
		next, changed := m.next(r, &at)
		if changed != nil || next.End != nil {
			return runs.Excerpt{}, nil
		}
		logged := m.findLogged(r.logID, &next, &at)
		if size += next.Size() + logged.size; size > maxExcerpt && len(g.Updates) == 0 {
			return runs.Excerpt{}, nil
		} else if size > maxExcerpt {
			break
		}
		m.complete(r.logID, &next, logged)
		at.CutFirst(&next.Frames)
		g.Updates = append(g.Updates, next)
	}
	return g, nil
}
