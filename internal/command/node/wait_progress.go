package node

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/tandem-actors/tandem/internal/job/batches"
)

// clearLine moves the cursor to the beginning of its line, and erases the line.
const clearLine = "\r\x1b[K"

// A progressLine keeps the progress of a batch below the other text on a terminal.
type progressLine struct {
	w       io.Writer
	isShown bool
}

// show draws the progress of b. The writer must be a terminal.
func (p *progressLine) show(b *batches.Batch) {
	width := 80
	if f, ok := p.w.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			width = columns
		}
	}
	fmt.Fprint(p.w, clearLine+progressBar(b, width-1))
	p.isShown = true
}

// say prints text in place of the progress.
func (p *progressLine) say(text string) {
	if p.isShown {
		text, p.isShown = clearLine+text, false
	}
	fmt.Fprint(p.w, text)
}

// progressBar returns a line of at most width columns.
func progressBar(b *batches.Batch, width int) string {
	const maxBar, minBar = 30, 5
	text := progressOf(b)
	if b.Paused {
		text = "paused, " + text
	}
	if room := min(maxBar, width-len(text)-len("[] ")); room >= minBar {
		full := room * min(max(b.Done, 0), b.Total) / max(1, b.Total+b.Missing)
		text = "[" + strings.Repeat("#", full) + strings.Repeat("-", room-full) + "] " + text
	}
	return text[:max(0, min(len(text), width))]
}
