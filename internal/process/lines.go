package process

import (
	"bytes"
	"io"
	"os/exec"
	"sync"
)

// MaxLine is the length in bytes of the longest line, with its newline, that is forwarded whole. Longer lines are
// split.
const MaxLine = 64 << 10

// A lineWriter passes on whole lines. Its Write never fails: if the underlying writer does, the output is lost,
// and the child is not affected.
type lineWriter struct {
	mu  *sync.Mutex // guards to, and what follows
	to  io.Writer
	buf []byte // the start of a line, shorter than MaxLine
}

// relay returns the writers for the output of a process that runs c. lines has the same writers, which must be
// flushed when the process has ended.
func relay(c Command) (stdout, stderr io.Writer, lines []*lineWriter) {
	var mu sync.Mutex // Shared: both may lead to one writer.
	pipe := func(to io.Writer) io.Writer {
		if to == nil {
			return nil
		}
		l := &lineWriter{mu: &mu, to: to}
		lines = append(lines, l)
		return l
	}
	stdout, stderr = pipe(c.Stdout), pipe(c.Stderr)
	return stdout, stderr, lines
}

// attach gives cmd the files Input, Output and Errors of c, where set, in place of the writers from relay.
func attach(cmd *exec.Cmd, c Command) {
	if c.Input != nil {
		cmd.Stdin = c.Input
	}
	if c.Output != nil {
		cmd.Stdout = c.Output
	}
	if c.Errors != nil {
		cmd.Stderr = c.Errors
	}
}

// ByLine returns a writer that forwards whole lines, as [Command].Stderr receives them. flush forwards a last line
// that has no newline.
func ByLine(to io.Writer) (w io.Writer, flush func()) {
	l := &lineWriter{mu: new(sync.Mutex), to: to}
	return l, l.flush
}

// Write implements [io.Writer].
func (l *lineWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(p)
	for len(p) > 0 {
		i := bytes.IndexByte(p, '\n')
		end := i + 1
		if i < 0 {
			end = len(p)
		}
		end = min(end, MaxLine-1-len(l.buf)) // Room for a newline.
		if end == i {
			end++ // The byte that would not fit is the newline itself.
		}
		l.buf = append(l.buf, p[:end]...)
		p = p[end:]
		if l.buf[len(l.buf)-1] == '\n' {
			l.forward()
		} else if len(l.buf) == MaxLine-1 && len(p) > 0 && p[0] != '\n' {
			l.buf = append(l.buf, '\n')
			l.forward()
		}
	}
	return n, nil
}

// flush forwards an incomplete last line, and adds a newline to it.
func (l *lineWriter) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.buf) > 0 {
		l.buf = append(l.buf, '\n')
		l.forward()
	}
}

func (l *lineWriter) forward() {
	_, _ = l.to.Write(l.buf)
	l.buf = l.buf[:0]
}
