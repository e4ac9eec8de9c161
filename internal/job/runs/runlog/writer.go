package runlog

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Writer writes the log of one run. It never fails: output that cannot be written is missing from the log, and the
// Dir logs a warning. A nil Writer does nothing. It is not safe for concurrent use.
type Writer struct {
	dir   *Dir
	log   *runLog
	file  *os.File  // The last segment, or nil if the next frame begins a new one.
	at    Segment   // Of that segment.
	size  int       // Of that segment.
	retry time.Time // Until then, no new file is tried.
}

// Create returns the Writer for a run that has begun. The caller closes it. A nil Dir returns nil.
func (d *Dir) Create(id identity.UUID) *Writer {
	if d == nil {
		return nil
	}
	l := &runLog{id: id}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logs[id], d.open = l, append(d.open, l)
	return &Writer{dir: d, log: l}
}

// Write appends the frame of output at that position, and closes the current file of the log when it is full. It
// does not buffer, so the log keeps the last output of a run whose node is killed. For a moment after a failure, frames
// are dropped, so that a full disk is not tried for each. A nil Writer keeps no log.
func (w *Writer) Write(at Segment, frame []byte) {
	if w == nil || w.file == nil && time.Now().Before(w.retry) {
		return
	}
	if at.HasText != w.at.HasText { // The name of a file tells whether it has text.
		w.endFile(nil)
	}
	if err := w.write(at, frame); err != nil || w.size >= segmentSize {
		w.endFile(err)
	}
}

// write appends data to the open file. If none is open, it creates one that is named after the position of its
// first frame, and begins with the header.
func (w *Writer) write(at Segment, data []byte) (err error) {
	if w.file == nil {
		if w.file, err = os.OpenFile(w.dir.name(w.log.id, at), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		w.at = at
		w.size = 0
		data = append([]byte(header), data...)
	}
	n, err := w.file.Write(data)
	w.size += n
	if w.size == 0 { // A full disk would otherwise get an empty file for each try.
		return errors.Join(err, os.Remove(w.file.Name()))
	}
	// Count the bytes, which may remove old files to make room.
	w.dir.update(func() { w.dir.add(w.log, w.at, int64(n)) })
	return err
}

// endFile closes the open file, if any. err is the error of the last write. After an error, endFile logs a warning and
// pauses writing, so that a full disk is not tried for every frame.
func (w *Writer) endFile(err error) {
	if w.file != nil {
		err, w.file = errors.Join(err, w.file.Close()), nil
	}
	if err != nil {
		w.retry = time.Now().Add(retryPause)
		w.dir.warn(err)
	}
}

// Close writes end, the outcome of the run, to a file of its own. From then on, the whole log may be removed to make
// room. A nil Writer keeps no log, and does nothing.
func (w *Writer) Close(end []byte) {
	if w == nil {
		return
	}
	// Close the last segment, and then write and close file 0, which holds the end. endFile takes the error of the
	// preceding write, if any, and logs it.
	w.endFile(nil)
	w.endFile(w.write(Segment{}, end))
	w.dir.update(func() {
		w.dir.open = slices.DeleteFunc(w.dir.open, func(l *runLog) bool { return l == w.log })
		// Nothing could be written, so there is no log to keep.
		if len(w.log.files) == 0 {
			delete(w.dir.logs, w.log.id)
		} else {
			w.dir.closed = append(w.dir.closed, w.log)
		}
	})
}

// Discard closes and removes the log of a run that has not begun after all, so that the run can get another. A nil
// Writer does nothing.
func (w *Writer) Discard() {
	if w == nil {
		return
	}
	w.endFile(nil)
	d, l := w.dir, w.log
	d.update(func() {
		d.open = slices.DeleteFunc(d.open, func(other *runLog) bool { return other == l })
		d.used, d.files = d.used-l.used, d.files-len(l.files)
		if d.logs[l.id] == l {
			delete(d.logs, l.id)
		}
	})
	for _, f := range l.files {
		if err := os.Remove(d.name(l.id, f.at)); err != nil {
			d.warn(err)
		}
	}
}
