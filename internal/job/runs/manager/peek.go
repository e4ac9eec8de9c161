package manager

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// maxExcerpt is how many bytes of frames an excerpt has at most.
const maxExcerpt = 256 << 10

// peek serves [runs.PeekLog]: it returns the first frames of output that a.View selects and that exist already, up to
// maxExcerpt bytes. An empty excerpt tells the reader to open a stream to the run instead, which can wait for a queued
// run and carry more output.
func (m *Manager) peek(_ context.Context, a runs.Attachment) (excerpt runs.Excerpt, _ error) {
	r, _ := m.find(a.ID) // Without the run, the stream will tell the reader more.
	if r == nil {
		return excerpt, nil
	}
	state := m.stateForClient(r)
	if state.State == journal.RunQueued {
		return excerpt, nil
	}
	// Read only the frames that exist now, including printed text.
	a.View.NoFollow, a.View.Logs = true, true
	at := m.newCursor(r, a.View)
	// At is the number of the last frame read, and Last that of the last frame wanted.
	excerpt = runs.Excerpt{At: at.At, Last: at.To, Run: state}
	for size := 0; excerpt.At < excerpt.Last; excerpt.At = at.At {
		next, _ := m.nextUpdate(r, &at) // Before the last frame, this is always frames or a gap.
		// Frames that were dropped from memory are located in the log file, and read only if they fit.
		logged := m.logs.findMissing(r.currentLogID(), &next, &at)
		if size += next.Size() + logged.size; size > maxExcerpt && len(excerpt.Updates) == 0 {
			return runs.Excerpt{}, nil
		} else if size > maxExcerpt {
			break
		}
		m.logs.readMissing(r.currentLogID(), &next, logged)
		// If the reader's tail begins in the middle of a frame, cut off the earlier lines.
		at.CutFirst(&next.Frames)
		excerpt.Updates = append(excerpt.Updates, next)
	}
	return excerpt, nil
}
