package batch

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// A display prints the output of jobs and messages for the user. If standard error is a terminal, it keeps a progress
// bar below them. It is not safe for concurrent use.
type display struct {
	stdout, stderr io.Writer
	width          func() int // Returns the width of the terminal. It is nil if there is no bar.
	hasBar         bool       // The bar is on the screen.
	inLine         bool       // The last text on standard error, or on its terminal, did not end its line.
}

func newDisplay(stdout, stderr io.Writer) *display {
	d := &display{stdout: stdout}
	d.stderr = screen{d, stderr}
	if f, ok := stderr.(*os.File); ok && isTerminal(f) && os.Getenv("TERM") != "dumb" {
		d.width = func() int {
			if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
				return width
			}
			return 80
		}
	}
	if f, ok := stdout.(*os.File); ok && isTerminal(f) {
		d.stdout = screen{d, stdout}
	}
	return d
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// A screen is an output that shares its lines with the bar.
type screen struct {
	d *display
	w io.Writer
}

// clearLine moves the cursor to the beginning of its line, and erases the line.
const clearLine = "\r\x1b[K"

// Write implements [io.Writer].
func (s screen) Write(data []byte) (int, error) {
	if len(data) == 0 {
		return 0, nil
	}
	s.d.hideBar()
	s.d.inLine = data[len(data)-1] != '\n'
	return s.w.Write(data)
}

func (d *display) hideBar() {
	if d.hasBar {
		d.hasBar = false
		fmt.Fprint(d.stderr, clearLine)
		d.inLine = false
	}
}

// say prints text for the user, on lines of its own.
func (d *display) say(text string) {
	d.hideBar()
	if d.inLine {
		text = "\n" + text
	}
	fmt.Fprint(d.stderr, text)
}

// showBar draws the progress after the batch has run for that long.
func (d *display) showBar(t tally, active int, elapsed time.Duration) {
	if d.width == nil {
		return
	}
	start := clearLine
	if d.inLine && !d.hasBar {
		start = "\n"
	}
	d.hasBar = false // The line is erased by the same write, which avoids flicker.
	fmt.Fprint(d.stderr, start+bar(t, active, elapsed, d.width()-1))
	d.hasBar = true
}

// bar returns a line of at most width columns that shows the progress.
func bar(t tally, active int, elapsed time.Duration, width int) string {
	const maxBar, minBar = 40, 5
	done := t.succeeded + t.failed
	text := fmt.Sprintf("%d/%d done, %d under way", done, t.total, active)
	if t.failed > 0 {
		text += fmt.Sprintf(", %d failed", t.failed)
	}
	if done > 0 {
		left := time.Duration(float64(elapsed) / float64(done) * float64(t.total-done))
		text += fmt.Sprintf(", %v left", left.Round(time.Second))
	}
	if room := min(maxBar, width-len(text)-len("[] ")); room >= minBar {
		full := room * done / max(1, t.total)
		text = "[" + strings.Repeat("#", full) + strings.Repeat("-", room-full) + "] " + text
	}
	return text[:max(0, min(len(text), width))]
}
