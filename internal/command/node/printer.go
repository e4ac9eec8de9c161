package node

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/mattn/go-runewidth"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

const (
	maxLines     = 1024                   // how many lines may wait to be written
	flushTimeout = 500 * time.Millisecond // how long close waits for queued lines
)

// A printer prints one line per event. It is safe for concurrent use and never blocks, because a terminal that is
// stopped with Ctrl-S must not stop a cluster. While maxLines lines wait to be written, it drops and counts new ones.
// Only a printer with a timeout blocks: it waits that long for its reader before it begins to drop lines.
type printer struct {
	queue chan string   // never closed, so that a late write does not panic
	done  chan struct{} // closed by close
	wg    sync.WaitGroup

	timeout time.Duration // It must be set before the first line.
	isMuted atomic.Bool   // While it is set, nothing is printed.

	mu   sync.Mutex // guards lost, and the order in queue
	lost int
}

// newPrinter returns a printer that writes to w until it is closed.
func newPrinter(w io.Writer) *printer {
	o := &printer{queue: make(chan string, maxLines), done: make(chan struct{})}
	o.wg.Go(func() { o.print(w) })
	return o
}

// event prints a line with the time, the source of an event and its text. Control characters are replaced.
func (o *printer) event(who, what string) {
	who, what = strings.Map(cli.Printable, squeeze(who)), strings.Map(cli.Printable, what)
	o.write(fmt.Sprintf("%s  %s  %s\n", time.Now().Format("15:04:05.000"), runewidth.FillRight(who, 9), what))
}

// squeeze replaces each run of spaces in text with one space. Otherwise a name with many spaces could wrap to the next
// line of the terminal, and look like a line that this program has printed.
func squeeze(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(actorname.Blanks, r) }), " ")
}

// shownName returns an actor's name for display, with each run of spaces reduced to one.
func shownName(name string) string { return squeeze(actorname.Shown(name)) }

// shownText returns a message that may name actors for display, with each run of spaces reduced to one.
func shownText(text string) string { return squeeze(actorname.InText(text)) }

// write prints text as it is.
func (o *printer) write(text string) {
	if o.isMuted.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	text = o.notice() + text
	select {
	case o.queue <- text:
		o.lost = 0
	default:
		if o.lost > 0 || !o.await(text) {
			o.lost++
		}
	}
}

// notice returns the line about dropped lines, or "". mu is held.
func (o *printer) notice() string {
	if o.lost == 0 {
		return ""
	}
	return fmt.Sprintf("(%d lines dropped: the output was not read)\n", o.lost)
}

// await queues text if there is room within the timeout.
func (o *printer) await(text string) (ok bool) {
	if o.timeout == 0 {
		return false
	}
	select {
	case o.queue <- text:
		return true
	case <-time.After(o.timeout):
		return false
	}
}

// print writes what is queued. Errors are ignored: there is nowhere else to write.
func (o *printer) print(w io.Writer) {
	for {
		select {
		case text := <-o.queue:
			_, _ = io.WriteString(w, text)
		case <-o.done:
			for len(o.queue) > 0 { // This is the only receiver, so it cannot block.
				_, _ = io.WriteString(w, <-o.queue)
			}
			o.mu.Lock()
			notice := o.notice()
			o.mu.Unlock()
			if notice != "" {
				_, _ = io.WriteString(w, notice)
			}
			return
		}
	}
}

// close returns when all lines are written, or after flushTimeout or its own timeout. Then the goroutine that
// writes is left behind, since the process is about to end.
func (o *printer) close() {
	close(o.done)
	written := make(chan struct{})

	go func() { o.wg.Wait(); close(written) }()
	late := time.NewTimer(max(flushTimeout, o.timeout))
	defer late.Stop()
	select {
	case <-written:
	case <-late.C:
	}
}
