package remote

import (
	"errors"
	"io"
	"sync"
)

// maxReplay is how many bytes of standard input are kept for another attempt. It is more than the buffers on the way to
// a program hold, so a job that has taken more has begun.
const maxReplay = 16 << 20

// errStale ends the input of an attempt that is over.
var errStale = errors.New("the job has gone to another node")

// A jobInput gives each attempt of a job with files the same standard input. The goroutine that feeds an attempt may
// outlast it, because a read from a terminal cannot be interrupted. What it then reads goes to the next attempt.
type jobInput struct {
	sending sync.Mutex // Held while an attempt sends the files.
	reading sync.Mutex // Held during a read of standard input, and before mu.

	mu      sync.Mutex // Guards what follows.
	current *attemptInput
	kept    []byte // All that was read, unless isLost is set.
	isLost  bool   // It was more than maxReplay.
	err     error  // What has ended standard input.
}

// An attemptInput reads standard input from its start.
type attemptInput struct {
	job    *jobInput
	stdin  io.Reader
	offset int // In job.kept.
}

// open returns the input for a new attempt. stdin is the same each time.
func (j *jobInput) open(stdin io.Reader) *attemptInput {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.current = &attemptInput{job: j, stdin: stdin}
	return j.current
}

// rewind ends the input of the current attempt, and reports whether the next one would get all of it.
func (j *jobInput) rewind() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.current = nil
	return !j.isLost
}

// alone calls send when no earlier attempt sends files any more, unless this one is over, too.
func (a *attemptInput) alone(send func() error) error {
	a.job.sending.Lock()
	defer a.job.sending.Unlock()
	a.job.mu.Lock()
	isStale := a.job.current != a
	a.job.mu.Unlock()
	if isStale {
		return errStale
	}
	return send()
}

func (a *attemptInput) Read(p []byte) (int, error) {
	j := a.job
	if n, err := a.replay(p); n > 0 || err != nil {
		return n, err
	}
	j.reading.Lock()
	defer j.reading.Unlock()
	if n, err := a.replay(p); n > 0 || err != nil { // An earlier attempt has read meanwhile.
		return n, err
	}
	n, err := a.stdin.Read(p)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = err
	if j.isLost || j.current == a && len(j.kept)+n > maxReplay {
		j.kept, j.isLost = nil, true
	} else {
		j.kept = append(j.kept, p[:n]...)
	}
	if j.current != a {
		return 0, errStale
	}
	a.offset = len(j.kept)
	return n, err
}

// replay reads what is known already. It returns 0 and nil if that is nothing.
func (a *attemptInput) replay(p []byte) (int, error) {
	j := a.job
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.current != a:
		return 0, errStale
	case a.offset >= len(j.kept):
		return 0, j.err
	}
	n := copy(p, j.kept[a.offset:])
	a.offset += n
	return n, nil
}
