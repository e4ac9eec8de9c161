package runs

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file defines the content of the files of package runlog, in version 1. A segment is the data of a [block]. The
// end is a loggedEnd as JSON.

// A loggedEnd is an [End] in a log.
type loggedEnd struct {
	Run    journal.Run `json:"run"`
	Frames uint64      `json:"frames"` // How many there were, including those that the log has lost.
	Result []byte      `json:"result,omitempty"`
	details
}

// writeLog adds a frame to the log of r. Only the goroutine of the work calls it. A slow disk slows the work down, as
// it would if the program wrote the file itself.
func (m *Manager) writeLog(r *run, kind Kind, data []byte) {
	if r.written++; m.logs == nil {
		return
	}
	if r.log == nil {
		r.log = m.logs.Create(r.id)
	}
	r.log.Write(r.written, appendFrame(nil, kind, data))
}

// closeLog writes how r has ended to its log.
func (m *Manager) closeLog(r *run, end End, result []byte) {
	if m.logs == nil {
		return
	}
	if r.log == nil {
		r.log = m.logs.Create(r.id)
	}
	end.Run.Attached = 0
	data, _ := json.Marshal(loggedEnd{end.Run, r.written, result, detailsOf(&end)}) // All of its types can be encoded.
	r.log.Close(data)
}

// hasLog reports whether this node has the log of a run.
func (m *Manager) hasLog(_ context.Context, id identity.UUID) (bool, error) {
	_, ok := m.logs.Segments(id)
	return ok, nil
}

// readEnd returns the end of a run from its log. ok is false if the log has none, or only a part of it.
func (m *Manager) readEnd(id identity.UUID) (end loggedEnd, ok bool) {
	if _, ok := m.logs.Segments(id); !ok || json.Unmarshal(m.logs.Read(id, 0), &end) != nil || !end.Run.IsOver() {
		return loggedEnd{}, false
	}
	return end, true
}

// fromLog returns a run that only the log still knows, for one reader, or nil. If the log has no end, the node was
// killed or its disk was full. The run then counts as lost, and has no owner; the reader takes the registrars' word
// instead.
func (m *Manager) fromLog(id identity.UUID) *run {
	segments, ok := m.logs.Segments(id)
	if !ok {
		return nil
	}
	r := &run{id: id, output: new(output), End: End{Run: journal.Run{ID: id, State: journal.RunLost}}}
	if end, ok := m.readEnd(id); ok {
		r.End = end.end(end.Run)
		r.output.last, r.output.result = end.Frames, end.Result
	} else if len(segments) > 0 {
		first := segments[len(segments)-1]
		r.output.last = first - 1
		for f := range (block{first, m.logs.Read(id, first)}).frames() {
			r.output.last = f.Seq
		}
	}
	return r
}

// complete takes from the log of a run what the store could not put into next, and moves the cursor back accordingly.
func (m *Manager) complete(id identity.UUID, next *update, c *cursor) {
	if next.End != nil && next.End.NoResult {
		if end, ok := m.readEnd(id); ok {
			next.End.Result, next.End.NoResult, next.End.Run.Kept = end.Result, false, true
		}
	}
	if next.Dropped == 0 {
		return
	}
	after := next.Frames.First - next.Dropped - 1
	if c.segment = c.segment.after(after); len(c.segment.Data) == 0 {
		c.segment = m.loadSegment(id, after)
	}
	if len(c.segment.Data) == 0 || c.segment.First >= next.Frames.First {
		return
	}
	// Send about one block's worth, so that a reader has as little on its way as with frames from the store.
	piece := c.segment
	for ok := true; ok && len(piece.Data)-len(c.segment.Data) < blockSize; {
		_, c.segment, ok = c.segment.cut()
	}
	piece.Data = piece.Data[:len(piece.Data)-len(c.segment.Data)]
	next.Frames, next.Dropped, c.at = piece, piece.First-after-1, c.segment.First-1
}

// loadSegment returns the first frames in the log of a run that follow number after, up to the end of their segment.
func (m *Manager) loadSegment(id identity.UUID, after uint64) block {
	segments, _ := m.logs.Segments(id)
	i, _ := slices.BinarySearch(segments, after+2) // The segment before i is the one that may have frame after+1.
	for _, first := range segments[max(0, i-1):] {
		if b := (block{first, m.logs.Read(id, first)}).after(after); len(b.Data) > 0 {
			return b
		}
	}
	return block{}
}
