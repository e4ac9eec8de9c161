package manager

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file defines the content of the files of package runlog, in version 1. A segment is the data of a [runs.Block].
// The end is a loggedEnd as JSON. A function that prints has a log for each [numbering], because whole files are removed
// to make room, and text must not push out messages.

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
	Printed uint64      `json:"printed,omitempty"` // Like Frames, with those of printed text, if there are any.
	runs.Details
}

// writeFrame adds a frame to the logs of r. r.writing is held. A slow disk slows the work down, as it would if the
// program wrote the file itself. Without a log directory, the frame is only counted.
func (l *logFiles) writeFrame(r *run, kind runs.Kind, data []byte, isText bool) {
	if isText {
		r.printed++
	} else {
		r.written++
	}
	if l.dir == nil {
		return
	}
	frame := runs.AppendFrame(nil, kind, data)
	r.textLog.Write(r.written+r.printed, frame)
	if isText {
		return
	}
	if r.log == nil {
		r.log = l.dir.Create(r.currentLogID())
	}
	r.log.Write(r.written, frame)
}

// logID returns the id of the log with the frames that n counts. main is the id of the log without text.
func (n numbering) logID(main identity.UUID) identity.UUID {
	if n == withoutText {
		return main
	}
	return queue.TextLogID(main)
}

// writeEnd writes the outcome, the result and the frame counts of r to its log, and closes the log. It does nothing if
// the node has no log directory.
func (l *logFiles) writeEnd(r *run, end runs.End, result []byte) {
	if l.dir == nil {
		return
	}
	// A run without output has no log yet.
	if r.log == nil {
		r.log = l.dir.Create(r.currentLogID())
	}
	// The number of current readers means nothing to those who read the file later.
	end.Run.Attached = 0
	logged := loggedEnd{Run: end.Run, Frames: r.written, Result: result, Details: runs.DetailsOf(&end)}
	// A function that printed text has a second log, with its own frame numbers.
	if r.printed > 0 {
		logged.Printed = r.written + r.printed
	}
	data, _ := json.Marshal(logged) // All of its types can be encoded.
	r.log.Close(data)
}

// has reports whether this node has the log of a run. The error is always nil; the signature is that of an endpoint.
func (l *logFiles) has(_ context.Context, id identity.UUID) (bool, error) {
	_, ok := l.dir.Segments(id)
	// Printed text has a second log. That is the only one if the node was killed before the function sent or returned
	// anything.
	if !ok {
		_, ok = l.dir.Segments(withText.logID(id))
	}
	return ok, nil
}

// readEnd returns the final record of a run, with its outcome and result, from its log. ok is false if that record is
// missing or incomplete.
func (l *logFiles) readEnd(id identity.UUID) (end loggedEnd, ok bool) {
	// Only one file is loaded at a time, to bound memory.
	l.loading.Lock()
	defer l.loading.Unlock()
	// File 0 of a log holds the final record. Segments serves only to check that the log exists.
	if _, ok := l.dir.Segments(id); !ok || json.Unmarshal(l.dir.Read(id, 0), &end) != nil || !end.Run.IsOver() {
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
		r.output.last, lastPrinted = l.lastFrame(id), l.lastFrame(withText.logID(id))
	}
	// The output gets only its counters, so readers get all frames from disk.
	r.output.printed = lastPrinted - min(lastPrinted, r.output.last)
	return r
}

// lastFrame returns the number of the last frame in a log, or 0.
func (l *logFiles) lastFrame(id identity.UUID) (last uint64) {
	// Each segment is a file, and is known by the number of its first frame.
	segments, _ := l.dir.Segments(id)
	if len(segments) == 0 {
		return 0
	}
	// Only one file is loaded at a time, to bound memory.
	l.loading.Lock()
	defer l.loading.Unlock()
	first := segments[len(segments)-1]
	// This is the result if a crash left no whole frame in the newest segment.
	last = first - 1
	for f := range (runs.Block{First: first, Data: l.dir.Read(id, first)}).Frames() {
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

// findMissing locates in the log file what the message next lacks because it was dropped from memory: the run's result,
// or frames, the numbered chunks of its output. next.Dropped counts the frames that are missing just before
// next.Frames. It returns the zero piece if nothing is missing, or the log lacks it, too.
//
// Missing frames must be sent first, so next and the cursor are moved back to them. The caller reads the data later,
// when the reader has room for it.
func (l *logFiles) findMissing(id identity.UUID, next *runs.Update, c *cursor) piece {
	if next.End != nil && next.End.NoResult {
		// File 0 of a log holds the end, with the result.
		return piece{size: l.dir.Size(id, 0)}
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
		c.pieces = l.splitSegment(c.numbering.logID(id), after)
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
	if next.Frames.Data = l.dir.ReadPart(p.log, p.file, p.offset, p.size); next.Frames.Data == nil {
		// The file is gone, so skip the frames of p and count them as dropped.
		next.Frames.First, next.Dropped = p.last+1, next.Dropped+p.last+1-p.first
	}
}

// splitSegment finds the first file of a log that has frames beyond the number after, and divides these frames into
// pieces of about blockSize. Frames are the numbered chunks of a run's output. Each piece makes one message, so
// messages are no larger than when the output is still in memory. A missing log yields no pieces.
func (l *logFiles) splitSegment(id identity.UUID, after uint64) (pieces []piece) {
	segments, _ := l.dir.Segments(id)
	// A file is known by the number of its first frame. File i is the first to begin beyond frame after+1, so the file
	// before it may have that frame.
	i, _ := slices.BinarySearch(segments, after+2)
	for _, file := range segments[max(0, i-1):] {
		// Only one file is loaded at a time, to bound memory.
		l.loading.Lock()
		data := l.dir.Read(id, file)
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
		l.loading.Unlock()
		if len(pieces) > 0 {
			break
		}
	}
	return pieces
}

// walkBack yields the segments of a log that begin before the frame with that number, the newest first.
func (l *logFiles) walkBack(id identity.UUID, before uint64, yield func(runs.Block) bool) {
	// Only one file is loaded at a time, to bound memory.
	l.loading.Lock()
	defer l.loading.Unlock()
	segments, _ := l.dir.Segments(id)
	for _, first := range slices.Backward(segments) {
		if first < before && !yield(runs.Block{First: first, Data: l.dir.Read(id, first)}) {
			return
		}
	}
}

// create starts a log with the frames of blocks. It returns nil if the node keeps no logs.
func (l *logFiles) create(id identity.UUID, blocks []block) *runlog.Writer {
	// A nil directory returns a nil writer, which ignores writes.
	log := l.dir.Create(id)
	for _, b := range blocks {
		log.Write(b.first(withText), b.data)
	}
	return log
}
