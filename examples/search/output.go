package main

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
)

// flushAt is how many bytes are gathered for one write.
const flushAt = 32 << 10

// errEnough ends a search that printed as many lines as were asked for. The
// searchers get it as the cause of their cancel.
var errEnough = errors.New("enough matches")

// errClosed ends a search whose output was closed, as by `| head`. The searchers get it as the cause of their cancel.
var errClosed = errors.New("output closed")

// An output prints for all feeders. It writes whole lines, so their lines never mix.
type output struct {
	lines io.Writer
	notes io.Writer
	bar   *bar
	max   int // maximum number of lines, or 0 for all

	mu      sync.Mutex // Guards what follows, and writing.
	buf     []byte     // whole lines; written when it reaches flushAt
	printed int
	matched bool
	failed  bool  // something could not be searched
	err     error // why there is no more output
}

// newOutput returns an output, which the caller must close. If stderr is a terminal, it shows a progress bar.
func newOutput(stdout, stderr io.Writer, limit int) *output {
	o := &output{lines: stdout, notes: stderr, max: limit}
	if isTerminal(stderr) {
		o.bar = newBar(stderr)
		o.notes = o.bar
		if isTerminal(stdout) { // Both on one screen: print above the bar.
			o.lines = o.bar
		}
	}
	return o
}

// close prints the buffered lines, and returns the error of a failed write.
func (o *output) close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.write()
	o.bar.close()
	if errors.Is(o.err, errEnough) {
		return nil
	}
	return o.err
}

// match prints a line of the file name. The line is head followed by tail.
func (o *output) match(name string, head, tail []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return
	}
	o.matched = true
	o.buf = append(o.buf, name...)
	o.buf = append(o.buf, ':')
	o.buf = append(o.buf, head...)
	o.buf = append(o.buf, tail...)
	o.buf = append(o.buf, '\n')
	if o.printed++; o.printed == o.max {
		o.write()
		if o.err == nil {
			o.err = errEnough
		}
	} else if len(o.buf) >= flushAt {
		o.write()
	}
}

// flush prints the buffered lines. It returns errEnough once the maximum is reached, or the error of a failed write.
func (o *output) flush() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.write()
	return o.err
}

// ended returns the reason why the output has ended, or nil.
func (o *output) ended() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// write writes the buffer. o.mu is held.
func (o *output) write() {
	if len(o.buf) == 0 {
		return
	}
	_, err := o.lines.Write(o.buf)
	if errors.Is(err, syscall.EPIPE) {
		err = errClosed
	}
	if o.err == nil {
		o.err = err
	}
	o.buf = o.buf[:0]
}

// count returns how many lines were printed.
func (o *output) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.printed
}

// binary reports a match in a binary file, as grep does.
func (o *output) binary(name string) {
	o.mu.Lock()
	o.matched = true
	o.mu.Unlock()
	o.notef("%s: binary file matches", name)
}

// fileError reports a file that could not be searched.
func (o *output) fileError(name, why string) {
	o.mu.Lock()
	o.failed = true
	o.mu.Unlock()
	o.notef("%s: %s", name, why)
}

// notef prints a note on standard error.
func (o *output) notef(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.notes, "search: "+format+"\n", args...)
}
