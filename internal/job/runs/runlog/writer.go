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
	first uint64    // Of that segment.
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

// Write appends the frame of output with the number seq, and closes the current file of the log when it is full. It
// does not buffer, so the log keeps the last output of a run whose node is killed. For a moment after a failure, frames
// are dropped, so that a full disk is not tried for each. A nil Writer keeps no log.
func (w *Writer) Write(seq uint64, frame []byte) {
	if w == nil || w.file == nil && time.Now().Before(w.retry) {
		return
	}
	if err := w.write(seq, frame); err != nil || w.size >= segmentSize {
		w.endFile(err)
	}
}

// write appends data to the open file. If none is open, it creates one that is named after first, the number of its
// first frame, and begins with the header.
func (w *Writer) write(first uint64, data []byte) (err error) {
	if w.file == nil {
		if w.file, err = os.OpenFile(w.dir.name(w.log.id, first), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		w.first = first
		w.size = 0
		data = append([]byte(header), data...)
	}
	n, err := w.file.Write(data)
	w.size += n
	if w.size == 0 { // A full disk would otherwise get an empty file for each try.
		return errors.Join(err, os.Remove(w.file.Name()))
	}
	// Count the bytes, which may remove old files to make room.
	w.dir.update(func() { w.dir.add(w.log, w.first, int64(n)) })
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
	w.endFile(w.write(0, end))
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

// Rename gives the log with the id from, if there is one, the id to. Its Writer must not be in use meanwhile. d may be
// nil.
func (d *Dir) Rename(from, to identity.UUID) {
	if d == nil {
		return
	}
	var files []file
	d.mu.Lock()
	if l := d.logs[from]; l != nil {
		delete(d.logs, from)
		d.logs[to], l.id = l, to
		files = slices.Clone(l.files)
	}
	d.mu.Unlock()
	for _, f := range files {
		if err := os.Rename(d.name(from, f.first), d.name(to, f.first)); err != nil {
			d.warn(err)
		}
	}
}

// Remove deletes the log of the closed writer w, which may be nil.
func (w *Writer) Remove() {
	if w == nil {
		return
	}
	d, l := w.dir, w.log
	var files []file
	d.update(func() {
		files = l.files
		d.used, d.files = d.used-l.used, d.files-len(files)
		d.closed = slices.DeleteFunc(d.closed, func(other *runLog) bool { return other == l })
		delete(d.logs, l.id)
	})
	for _, f := range files {
		if err := os.Remove(d.name(l.id, f.first)); err != nil {
			d.warn(err)
		}
	}
}
