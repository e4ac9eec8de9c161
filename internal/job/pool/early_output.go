package pool

import (
	"bytes"
	"io"
	"sync"
)

// An earlyOutput is one output of an [Early]. It holds the lines until a pool can log them.
type earlyOutput struct {
	mu         sync.Mutex // Guards what follows.
	to         io.Writer
	held       [][]byte
	size       int
	isReleased bool
}

// Write passes one line on. Until release, it also keeps a copy, as long as all lines fit into maxHeld.
func (o *earlyOutput) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isReleased {
		if o.size += len(line); o.size <= maxHeld {
			o.held = append(o.held, bytes.Clone(line))
		}
	}
	return o.to.Write(line)
}

func (o *earlyOutput) hasOverflowed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size > maxHeld
}

// detach keeps further lines from the first writer.
func (o *earlyOutput) detach() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.to = io.Discard
}

// release passes the held lines and all further ones to log.
func (o *earlyOutput) release(log io.Writer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, line := range o.held {
		_, _ = log.Write(line) // It does not fail.
	}
	o.to, o.isReleased = log, true
	o.held = nil
}
