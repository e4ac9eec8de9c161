package manager

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/journal"
)

// This file defines the content of the files of package runlog, in version 1. A segment is the data of a [runs.Block].
// The end is a loggedEnd as JSON.

// logFiles writes the output of runs to the node's disk, and reads it back when it is no longer in memory. It is safe
// for concurrent use.
type logFiles struct {
	dir *runlog.Dir // Nil if the node has no directory for logs.
	// loading is held while a whole file is in memory, so that many readers need no more memory than one.
	loading sync.Mutex
}

// A loggedEnd is a [runs.End] in a log.
type loggedEnd struct {
	Run     journal.Run `json:"run"`
	Frames  uint64      `json:"frames"` // How many there were, including those that the log has lost.
	Result  []byte      `json:"result,omitempty"`
	Printed uint64      `json:"printed,omitempty"` // Frames with those of printed text, if there were any.
	runs.Details
}

// writeFrame adds a frame to the log of r. r.writing is held. A slow disk slows the work down, as it would if the
// program wrote the file itself. Without a log directory, the frame is only counted.
func (l *logFiles) writeFrame(r *run, kind runs.Kind, data []byte, isText bool) {
	at := runlog.Segment{First: r.written + 1, Printed: r.printed, HasText: isText || r.printed > 0}
	if isText {
		r.printed++
	} else {
		r.written++
	}
	if l.dir == nil {
		return
	}
	if r.log == nil {
		r.log = l.dir.Create(r.logID)
	}
	r.log.Write(at, runs.AppendFrame(nil, kind, data))
}

// writeEnd writes the outcome, the result and the frame counts of r to its log, and closes the log. It does nothing if
// the node has no log directory.
func (l *logFiles) writeEnd(r *run, end runs.End, result []byte) {
	if l.dir == nil {
		return
	}
	// A run without output has no log yet.
	if r.log == nil {
		r.log = l.dir.Create(r.logID)
	}
	// The number of current readers means nothing to those who read the file later.
	end.Run.Attached = 0
	logged := loggedEnd{Run: end.Run, Frames: r.written, Result: result, Details: runs.DetailsOf(&end)}
	if r.printed > 0 {
		logged.Printed = r.written + r.printed
	}
	data, _ := json.Marshal(logged) // All of its types can be encoded.
	r.log.Close(data)
}

// has reports whether this node has the log of a run. The error is always nil; the signature is that of an endpoint.
func (l *logFiles) has(_ context.Context, id identity.UUID) (bool, error) {
	_, ok := l.dir.Segments(id)
	// A killed node of release 0.5.0 may have left only the log with printed text.
	if !ok {
		_, ok = l.dir.Segments(printedID(id))
	}
	return ok, nil
}

// printedID returns the id of the second log that release 0.5.0 wrote for a function that printed. That log has all
// frames, and the first one only the messages.
func printedID(logID identity.UUID) (id identity.UUID) {
	sum := sha256.Sum256(logID[:])
	copy(id[:], sum[:])
	copy(id[:6], logID[:]) // The timestamp.
	id[6] |= 0x80          // A UUID version that no run has.
	return id
}

// segments returns the files in which n may count frames of the log id, and the id under which they are stored.
func (l *logFiles) segments(id identity.UUID, n numbering) (_ identity.UUID, found []runlog.Segment) {
	all, _ := l.dir.Segments(id)
	if n == withText && (len(all) == 0 || !all[len(all)-1].HasText) {
		id = printedID(id)
		all, _ = l.dir.Segments(id)
	}
	for i, at := range all {
		if i+1 == len(all) || n.first(at) < n.first(all[i+1]) {
			found = append(found, at)
		}
	}
	return id, found
}

// readEnd returns the final record of a run, with its outcome and result, from its log. ok is false if that record is
// missing or incomplete.
func (l *logFiles) readEnd(id identity.UUID) (end loggedEnd, ok bool) {
	// Only one file is loaded at a time, to bound memory.
	l.loading.Lock()
	defer l.loading.Unlock()
	// File 0 of a log holds the final record. Segments serves only to check that the log exists.
	if _, ok := l.dir.Segments(id); !ok || json.Unmarshal(l.dir.Read(id, runlog.Segment{}), &end) != nil || !end.Run.IsOver() {
		return loggedEnd{}, false
	}
	return end, true
}

// loadRun rebuilds a run that is no longer in memory from its log, or returns nil if it has none. The log has the run's
// output in numbered chunks, called frames. Each reader gets its own copy. If the log has no final record, the node was
// killed or its disk was full. The run then counts as lost, and has no owner; the reader gets the true state from the
// registrars.
func (l *logFiles) loadRun(id identity.UUID) *run {
	// has never returns an error.
	if ok, _ := l.has(context.Background(), id); !ok {
		return nil
	}
	r := &run{id: id, logID: id, state: over, output: new(output), End: runs.End{Run: journal.Run{ID: id, State: journal.RunLost}}}
	var lastPrinted uint64
	if end, ok := l.readEnd(id); ok {
		lastPrinted = end.Printed
		r.End = end.End(end.Run)
		r.output.last, r.hadResult = end.Frames, len(end.Result) > 0
		if len(end.Result) <= blockSize {
			r.output.result = end.Result // A larger one is read again when the reader is ready for it.
		}
	} else {
		// Without a final record, the frame counts come from the files themselves.
		r.output.last, lastPrinted = l.lastFrame(id, withoutText), l.lastFrame(id, withText)
	}
	// The output gets only its counters, so readers get all frames from disk.
	r.output.printed = lastPrinted - min(lastPrinted, r.output.last)
	return r
}

// lastFrame returns the number of the last frame in a log, or 0.
func (l *logFiles) lastFrame(id identity.UUID, n numbering) (last uint64) {
	l.walkBack(id, n, math.MaxUint64, func(newest runs.Block) bool {
		// This is the result if a crash left no whole frame in the newest segment.
		last = newest.First - 1
		for f := range newest.Frames() {
			last = f.Seq
		}
		return false
	})
	return last
}

// A piece is a part of a file of a log that makes one message.
type piece struct {
	log          identity.UUID  // Of a segment.
	file         runlog.Segment // Zero for the end.
	numbering    numbering
	offset, size int
	first, last  uint64 // The numbers of its frames.
}

// findMissing locates in the log file what the message next lacks because it was dropped from memory: the run's result,
// or frames, the numbered chunks of its output. next.Dropped counts the frames that are missing just before
// next.Frames. It returns the zero piece if nothing is missing, or the log lacks it, too.
//
// Missing frames must be sent first, so next and the cursor are moved back to them. The caller reads the data later,
// when the reader has room for it.
func (l *logFiles) findMissing(id identity.UUID, next *runs.Update, c *cursor) piece {
	if next.End != nil && next.End.NoResult {
		// File 0 of a log holds the end, with the result.
		return piece{size: l.dir.Size(id, runlog.Segment{})}
	}
	if next.Dropped == 0 {
		return piece{}
	}
	// after is the last frame that the reader has. c.pieces caches how the current file divides into messages: skip the
	// pieces already read, and load a file unless the next piece follows without a gap.
	after := next.Frames.First - next.Dropped - 1
	for len(c.pieces) > 0 && c.pieces[0].last <= after {
		c.pieces = c.pieces[1:]
	}
	if len(c.pieces) == 0 || c.pieces[0].first != after+1 {
		c.pieces = l.splitSegment(id, c.numbering, after)
	}
	// The log has nothing older than the frames in memory.
	if len(c.pieces) == 0 || c.pieces[0].first >= next.Frames.First {
		return piece{}
	}
	p := c.pieces[0]
	next.Frames = runs.Block{First: p.first}
	next.Dropped = p.first - after - 1
	c.At = p.last
	return p
}

// readMissing completes next, a message to a reader of the run, with data that is no longer in memory. p locates that
// data in the log: the result if next reports the end of the run, and otherwise frames of output. If the file is gone
// by now, next tells the reader what it misses.
func (l *logFiles) readMissing(id identity.UUID, next *runs.Update, p piece) {
	// The zero piece means that there is nothing to read.
	if p.size == 0 {
		return
	}
	if next.End != nil {
		if end, ok := l.readEnd(id); ok {
			next.End.Result = end.Result
			next.End.NoResult = false
			// Kept tells the reader that this node still has the run's output.
			next.End.Run.Kept = true
		}
		return
	}
	part := block{p.file, l.dir.ReadPart(p.log, p.file, p.offset, p.size)}
	if next.Frames.Data = part.view(p.numbering).Data; next.Frames.Data == nil {
		// The file is gone, so skip the frames of p and count them as dropped.
		next.Frames.First, next.Dropped = p.last+1, next.Dropped+p.last+1-p.first
	}
}

// splitSegment finds the first file of a log that has frames beyond the number after, and divides these frames into
// pieces of about blockSize. Frames are the numbered chunks of a run's output. Each piece makes one message, so
// messages are no larger than when the output is still in memory. A missing log yields no pieces.
func (l *logFiles) splitSegment(id identity.UUID, n numbering, after uint64) (pieces []piece) {
	id, segments := l.segments(id, n)
	// File i is the first to begin beyond frame after+1, so the file before it may have that frame.
	i := sort.Search(len(segments), func(i int) bool { return n.first(segments[i]) > after+1 })
	for _, file := range segments[max(0, i-1):] {
		// Only one file is loaded at a time, to bound memory.
		l.loading.Lock()
		data := l.dir.Read(id, file)
		seq, end := n.first(file)-1, 0
		for f, rest, ok := (runs.Block{Data: data}).Cut(); ok; f, rest, ok = rest.Cut() {
			start := end
			end = len(data) - len(rest.Data)
			if !n.counts(file, f) {
				continue
			}
			if seq++; seq <= after {
				continue
			}
			if len(pieces) == 0 || end-pieces[len(pieces)-1].offset > blockSize {
				pieces = append(pieces, piece{log: id, file: file, numbering: n, offset: start, first: seq})
			}
			p := &pieces[len(pieces)-1]
			p.size, p.last = end-p.offset, seq
		}
		l.loading.Unlock()
		if len(pieces) > 0 {
			break
		}
	}
	return pieces
}

// walkBack yields the segments of a log that begin before the frame with that number, the newest first.
func (l *logFiles) walkBack(id identity.UUID, n numbering, before uint64, yield func(runs.Block) bool) {
	// Only one file is loaded at a time, to bound memory.
	l.loading.Lock()
	defer l.loading.Unlock()
	id, segments := l.segments(id, n)
	for _, at := range slices.Backward(segments) {
		if n.first(at) < before && !yield(block{at, l.dir.Read(id, at)}.view(n)) {
			return
		}
	}
}
