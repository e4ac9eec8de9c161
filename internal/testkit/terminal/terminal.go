// Package terminal gives a process a terminal as its output, for tests of what only a person may see.
package terminal

import (
	"io"
	"os"
	"sync"
	"testing"

	"github.com/creack/pty"
	"golang.org/x/term"
)

// Open returns the ends of a new terminal, as [os.Pipe] does. The terminal leaves the ends of lines as they are. Reading
// screen fails when all processes have closed output.
func Open(t testing.TB) (screen, output *os.File) {
	t.Helper()
	screen, output, err := pty.Open()
	if err != nil {
		t.Fatalf("open a terminal: %v", err)
	}
	if _, err := term.MakeRaw(int(output.Fd())); err != nil {
		t.Fatalf("set up a terminal: %v", err)
	}
	return screen, output
}

// Into returns a terminal whose text goes to w. The processes that write to it must end before the cleanup of this call.
func Into(t testing.TB, w io.Writer) *os.File {
	t.Helper()
	screen, output := Open(t)
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = io.Copy(w, screen) }) // The end of a terminal is an error.
	t.Cleanup(func() {
		_ = output.Close() // Nothing is stored.
		wg.Wait()
		_ = screen.Close()
	})
	return output
}
