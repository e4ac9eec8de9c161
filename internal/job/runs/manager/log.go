package manager

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file defines the content of the files of package runlog, in version 1. A segment is the data of a [runs.Block]. The
// end is a loggedEnd as JSON.

// A loggedEnd is an [runs.End] in a log.
type loggedEnd struct {
	Run     journal.Run `json:"run"`
	Frames  uint64      `json:"frames"` // How many there were, including those that the log has lost.
	Result  []byte      `json:"result,omitempty"`
	Printed uint64      `json:"printed,omitempty"` // Like Frames, for the log of its [printed].
	runs.Details
}

// writeLog adds a frame to the log of r. r.writing is held. A slow disk slows the work down, as
// it would if the program wrote the file itself.
func (m *Manager) writeLog(r *run, kind runs.Kind, data []byte) {
	r.written++
	if m.logs == nil {
		return
	}
	if r.log == nil {
		r.log = m.logs.Create(r.logID)
	}
	r.log.Write(r.written, runs.AppendFrame(nil, kind, data))
}

// closeLog writes how r has ended to its log.
func (m *Manager) closeLog(r *run, end runs.End, result []byte) {
	if m.logs == nil {
		return
	}
	if r.log == nil {
		r.log = m.logs.Create(r.logID)
	}
	end.Run.Attached = 0
	logged := loggedEnd{Run: end.Run, Frames: r.written, Result: result, Details: runs.DetailsOf(&end)}
	if r.printed != nil {
		logged.Printed = r.printed.written
	}
	data, _ := json.Marshal(logged) // All of its types can be encoded.
	r.log.Close(data)
}

// hasLog reports whether this node has the log of a run.
func (m *Manager) hasLog(_ context.Context, id identity.UUID) (bool, error) {
	_, ok := m.logs.Segments(id)
	if !ok { // A function may have only printed until its node was killed.
		_, ok = m.logs.Segments(printedID(id))
	}
	return ok, nil
}

// readEnd returns the end of a run from its log. ok is false if the log has none, or only a part of it.
func (m *Manager) readEnd(id identity.UUID) (end loggedEnd, ok bool) {
	m.loading.Lock()
	defer m.loading.Unlock()
	if _, ok := m.logs.Segments(id); !ok || json.Unmarshal(m.logs.Read(id, 0), &end) != nil || !end.Run.IsOver() {
		return loggedEnd{}, false
	}
	return end, true
}

// fromLog returns a run that only the log still knows, for one reader, or nil. If the log has no end, the node was
// killed or its disk was full. The run then counts as lost, and has no owner; the reader takes the registrars' word
// instead.
func (m *Manager) fromLog(id identity.UUID) *run {
	if ok, _ := m.hasLog(context.Background(), id); !ok {
		return nil
	}
	r := &run{id: id, logID: id, state: over, output: new(output), End: runs.End{Run: journal.Run{ID: id, State: journal.RunLost}}}
	var lastPrinted uint64
	if end, ok := m.readEnd(id); ok {
		lastPrinted = end.Printed
		r.End = end.End(end.Run)
		r.output.last, r.hadResult = end.Frames, len(end.Result) > 0
		if len(end.Result) <= blockSize {
			r.output.result = end.Result // A larger one is read again when the reader is ready for it.
		}
	} else {
		r.output.last, lastPrinted = m.lastLogged(id), m.lastLogged(printedID(id))
	}
	if lastPrinted > 0 {
		r.printed = &printed{output: &output{last: lastPrinted}}
	}
	return r
}

// lastLogged returns the number of the last frame in a log, or 0.
func (m *Manager) lastLogged(id identity.UUID) (last uint64) {
	segments, _ := m.logs.Segments(id)
	if len(segments) == 0 {
		return 0
	}
	m.loading.Lock()
	defer m.loading.Unlock()
	first := segments[len(segments)-1]
	last = first - 1
	for f := range (runs.Block{First: first, Data: m.logs.Read(id, first)}).Frames() {
		last = f.Seq
	}
	return last
}

// A piece is a part of a file of a log that makes one message.
type piece struct {
	log          identity.UUID // Of a segment.
	file         uint64        // The number of the segment, or zero for the end.
	offset, size int
	first, last  uint64 // The numbers of its frames.
}

// findLogged returns the piece of the log that has what the store could not put into next, or the zero piece. Frames of
// the log take the place of those in next, and the cursor moves back accordingly.
func (m *Manager) findLogged(id identity.UUID, next *runs.Update, c *cursor) piece {
	if next.End != nil && next.End.NoResult {
		return piece{size: m.logs.Size(id, 0)}
	}
	if next.Dropped == 0 {
		return piece{}
	}
	after := next.Frames.First - next.Dropped - 1
	for len(c.pieces) > 0 && c.pieces[0].last <= after {
		c.pieces = c.pieces[1:]
	}
	if len(c.pieces) == 0 || c.pieces[0].first != after+1 {
		c.pieces = m.splitSegment(c.log, after)
	}
	if len(c.pieces) == 0 || c.pieces[0].first >= next.Frames.First {
		return piece{}
	}
	p := c.pieces[0]
	next.Frames = runs.Block{First: p.first}
	next.Dropped = p.first - after - 1
	c.At = p.last
	return p
}

// complete reads p, the result of findLogged, into next. If its file is gone by now, the reader is told what it misses.
func (m *Manager) complete(id identity.UUID, next *runs.Update, p piece) {
	switch {
	case p.size == 0:
	case next.End != nil:
		if end, ok := m.readEnd(id); ok {
			next.End.Result = end.Result
			next.End.NoResult = false
			next.End.Run.Kept = true
		}
	default:
		if next.Frames.Data = m.logs.ReadPart(p.log, p.file, p.offset, p.size); next.Frames.Data == nil {
			next.Frames.First, next.Dropped = p.last+1, next.Dropped+p.last+1-p.first
		}
	}
}

// splitSegment returns the first frames in the log of a run that follow number after, up to the end of their segment.
// Each piece is like a block of the store, so that a reader has as little on its way as with frames from there.
func (m *Manager) splitSegment(id identity.UUID, after uint64) (pieces []piece) {
	segments, _ := m.logs.Segments(id)
	i, _ := slices.BinarySearch(segments, after+2) // The segment before i is the one that may have frame after+1.
	for _, file := range segments[max(0, i-1):] {
		m.loading.Lock()
		data := m.logs.Read(id, file)
		for b := (runs.Block{First: file, Data: data}).After(after); ; {
			f, rest, ok := b.Cut()
			if !ok {
				break
			}
			size := len(b.Data) - len(rest.Data)
			if len(pieces) == 0 || pieces[len(pieces)-1].size+size > blockSize {
				pieces = append(pieces, piece{log: id, file: file, offset: len(data) - len(b.Data), first: f.Seq})
			}
			p := &pieces[len(pieces)-1]
			p.size += size
			p.last = f.Seq
			b = rest
		}
		m.loading.Unlock()
		if len(pieces) > 0 {
			break
		}
	}
	return pieces
}
