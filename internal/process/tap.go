package process

import (
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Tap returns the writer that gets one output of a program as it arrives, and not by lines. It passes on to lines what
// [Command].Stdout or Stderr should get. Its writes never overlap. An empty write says that no write of the program has
// arrived only in part.
type Tap func(lines io.Writer, isStderr bool) io.Writer

// A tapped is a pipe whose content goes to the writer of a [Tap].
type tapped struct {
	from   *os.File
	reader sync.WaitGroup

	mu  sync.Mutex // Guards what follows, and keeps the reads in order.
	to  io.Writer
	buf [32 << 10]byte
}

// openOutput sets the writers for the output of the program. With c.Tap, they are pipes, each read by a goroutine, and
// c.Env gets the variable c.TapEnv. The caller closes the program's ends of the pipes when it has tried to start it,
// also after an error.
func (t *Tree) openOutput(c *Command) (theirs []*os.File, err error) {
	t.stdout, t.stderr, t.lines = relay(*c)
	var inodes []string
	for i, to := range []*io.Writer{&t.stdout, &t.stderr} {
		if isAttached := []*os.File{c.Output, c.Errors}[i] != nil; c.Tap == nil || *to == nil || isAttached {
			continue
		}
		from, end, err := os.Pipe()
		if err != nil {
			return theirs, err
		}
		p := &tapped{from: from, to: c.Tap(*to, i == 1)}
		*to = end
		theirs, inodes = append(theirs, end), append(inodes, inodeOf(end))
		t.taps = append(t.taps, p)
		p.reader.Go(func() { // Ends with the pipe, or at the deadline from awaitTaps.
			p.copy()
			_ = from.Close()
		})
	}
	if c.TapEnv != "" {
		c.Env = append(slices.Clip(c.Env), c.TapEnv+"="+strings.Join(inodes, ","))
	}
	return theirs, nil
}

// Sync returns when the [Tap] has got all that the program has written before the call. On Windows it does nothing.
func (t *Tree) Sync() {
	for _, p := range t.taps {
		p.sync()
	}
}

// awaitTaps waits for the last output. A process that could not be killed may hold the pipes open.
func (t *Tree) awaitTaps() {
	for _, p := range t.taps {
		p.sync() // The deadline must not cut it off.
		if p.from.SetReadDeadline(time.Now().Add(waitDelay)) != nil {
			defer time.AfterFunc(waitDelay, func() { _ = p.from.Close() }).Stop()
		}
		p.reader.Wait()
	}
}

// pass hands on the n bytes that a read has put into p.buf. A short read has emptied the pipe, so the empty write of
// [Tap] follows. p.mu is held.
func (p *tapped) pass(n int) {
	if n > 0 {
		_, _ = p.to.Write(p.buf[:n]) // The program is not affected if it fails.
	}
	if n < len(p.buf) {
		_, _ = p.to.Write(nil)
	}
}
