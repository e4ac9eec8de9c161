package node

import (
	"encoding/json"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

const (
	maxHeld = 1000 // how many lines a scriptLog holds back
	// readerTimeout is how long workers wait for the reader of standard error before their lines are dropped.
	readerTimeout = 5 * time.Second
)

// A scriptLog receives the log of a supervised cluster, one line of JSON per Write. It prints what the author of a
// script needs: the output of workers as it is, warnings, and why a worker was replaced.
//
// Workers that cannot start all print the same traceback. So until release is called, it prints the output of only one
// worker of each pool, and holds back that of the others, and their failures.
type scriptLog struct {
	out *printer

	mu    sync.Mutex        // guards what follows
	first map[string]uint64 // the worker of each pool that has printed first; nil after release
	last  map[string]string // the last line of that worker
	held  []string
}

func newScriptLog(w io.Writer) *scriptLog {
	out := newPrinter(w)
	out.timeout = readerTimeout
	return &scriptLog{out: out, first: map[string]uint64{}, last: map[string]string{}}
}

// Write prints one line of the log, or nothing. It never fails.
func (s *scriptLog) Write(line []byte) (int, error) {
	var r struct {
		record
		Worker uint64
	}
	_ = json.Unmarshal(line, &r) // A field of another type stays empty.
	if r.Msg == "job failed" {   // Its caller gets the error.
		return len(line), nil
	}
	switch {
	case r.Msg == "worker output":
		s.print(r.Line+"\n", func() bool { return !s.isFirst(r.Pool, r.Worker, r.Line) })
	case r.Level == "WARN", r.Level == "ERROR", r.Msg == "worker stopped":
		lines := strings.Split(r.String(), "\n")
		for i := range lines {
			lines[i] = strings.Map(cli.Printable, lines[i])
		}
		s.print("tandem: "+strings.Join(lines, "\n")+"\n", func() bool { return r.Msg == "worker failed" || r.Msg == "worker keeps failing" })
	}
	return len(line), nil
}

// print prints text. Before release, it holds text back if mayRepeat, which is called with mu held, returns true.
func (s *scriptLog) print(text string, mayRepeat func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first == nil || !mayRepeat() {
		s.out.write(text)
		return
	}
	s.held = append(s.held, text)
	if len(s.held) == maxHeld {
		s.flush()
	}
}

// isFirst records a line of a worker, and reports whether that worker is the first of its pool to print. mu is held.
func (s *scriptLog) isFirst(pool string, worker uint64, line string) bool {
	if first, ok := s.first[pool]; ok && first != worker {
		return false
	}
	s.first[pool] = worker
	if line = strings.TrimSpace(line); line != "" {
		s.last[pool] = line
	}
	return true
}

// show prints the last output of a worker that could not start, unless the lines of its pool have ended in the same way.
func (s *scriptLog) show(pool, output string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.last[pool]; !ok || !strings.HasSuffix(output, last) {
		s.out.write(output + "\n")
	}
}

// release prints what was held back, and all further lines at once.
func (s *scriptLog) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first = nil
	s.flush()
}

// flush prints what was held back. mu is held.
func (s *scriptLog) flush() {
	for _, text := range s.held {
		s.out.write(text)
	}
	s.held = nil
}

// close waits until the lines are written. It drops those that are still held back, because the error of the failed
// start has the cause.
func (s *scriptLog) close() { s.out.close() }
