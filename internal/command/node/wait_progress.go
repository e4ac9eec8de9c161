package node

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/batches"
)

// clearLine moves the cursor to the beginning of its line, and erases the line.
const clearLine = "\r\x1b[K"

// A progressLine keeps the progress of a run or a batch below the other text on a terminal.
type progressLine struct {
	w       io.Writer
	isShown bool
}

// show draws the progress of b. The writer must be a terminal.
func (p *progressLine) show(b *batches.Batch) { p.showText(progressBar(b, p.width())) }

// showText draws as much of text as fits. The writer must be a terminal.
func (p *progressLine) showText(text string) {
	text = strings.Map(cli.Printable, text)
	room := p.width()
	for i, r := range text {
		room -= min(2, utf8.RuneLen(r)) // Any character but ASCII may take two columns.
		if room < 0 {
			text = text[:i]
			break
		}
	}
	if text != "" || p.isShown {
		fmt.Fprint(p.w, clearLine+text)
		p.isShown = text != ""
	}
}

// width returns how many columns the line may have.
func (p *progressLine) width() int {
	if f, ok := p.w.(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			return columns - 1
		}
	}
	return 79 // The last of 80 columns stays free, so that the line does not wrap.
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
