package remote

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	progressAfter = 500 * time.Millisecond // A shorter transfer shows nothing.
	progressEvery = 200 * time.Millisecond
)

// A progress shows how far a transfer is, in one line of a terminal. It is safe for concurrent use.
type progress struct {
	mu          sync.Mutex // Guards what follows.
	to          io.Writer  // If nil, nothing is shown.
	verb        string
	done, total int64 // total is 0 if it is unknown.
	begun, due  time.Time
	isShown     bool
}

// begin starts to count a transfer of total bytes.
func (p *progress) begin(verb string, total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verb = verb
	p.done = 0
	p.total = total
	p.begun = time.Now()
	p.due = time.Now().Add(progressAfter)
}

// add counts n more bytes, and draws the line if it is due.
func (p *progress) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.done += int64(n)
	if p.to == nil || now.Before(p.due) {
		return
	}
	amount := megabytes(p.done)
	if p.total > 0 {
		done := min(p.done, p.total) // The total lacks the headers of the archive.
		amount = fmt.Sprintf("%s of %s (%d%%)", megabytes(done), megabytes(p.total), 100*done/p.total)
	}
	fmt.Fprintf(p.to, "\r%s %s, %s/s\x1b[K", p.verb, amount, megabytes(int64(float64(p.done)/now.Sub(p.begun).Seconds())))
	p.isShown, p.due = true, now.Add(progressEvery)
}

// hide erases the line, so that other text can be printed.
func (p *progress) hide() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
}

// end erases the line for good. A transfer may go on for a moment after its job has ended.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
	p.to = nil
}

func (p *progress) erase() {
	if p.isShown {
		p.isShown = false
		fmt.Fprint(p.to, "\r\x1b[K")
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
