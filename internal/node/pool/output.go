package pool

import (
	"bytes"
	"cmp"
	"io"
	"log/slog"
	"strings"
	"sync"
)

const maxStderr = 2 << 10 // How many bytes of standard error an error quotes.

// label returns the ids that the log lines of j have.
func (j *job) label() string { return j.info.ID + "/" + j.info.CallerID }

// A tail keeps the last maxStderr bytes of standard error, for errors to quote. Before the first job it keeps
// all output; later only what the process has written since its current job began, so that a caller never sees
// output of another job. The worker writes a mark to standard error where a job begins, because earlier output
// may still be in the pipe when the pool gives it the next job. While jobs overlap, their output cannot be told
// apart, so nothing is kept until a job begins alone.
type tail struct {
	secret string // The random prefix of all marks. If empty, there are no marks.

	mu     sync.Mutex // Guards what follows.
	lines  []byte
	job    string // The label of the latest job that the process was given.
	ended  bool   // That job has ended, or is not alone.
	skips  bool   // The mark of that job has not come yet, so lines belong to an earlier one.
	marked string // The label in the latest mark that has come.
}

// begin forgets everything, and returns the mark of the job with that label.
func (t *tail) begin(job string) (mark string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines, t.job, t.ended, t.skips = nil, job, false, t.secret != ""
	return t.secret + job
}

// end forgets everything, and keeps nothing until the next job begins.
func (t *tail) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines, t.ended = nil, true
}

// share is like end, for a job that begins beside others. Further lines are logged without the ids of a job.
func (t *tail) share() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines, t.ended, t.job, t.marked = nil, true, "", ""
}

// take keeps line if it may be quoted. It returns the line without a mark, and the label of the job that has
// written it. ok is false if the line was only a mark.
func (t *tail) take(line []byte) (rest []byte, job string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	job = cmp.Or(t.marked, t.job) // Old helpers write no marks.
	if t.secret != "" {
		if before, mark, found := bytes.Cut(line, []byte(t.secret)); found {
			job, t.marked = t.marked, string(bytes.TrimSpace(mark))
			t.skips = t.skips && t.marked != t.job
			if t.job == "" { // The mark is older than the call of share.
				t.marked = ""
			}
			return before, job, len(before) > 0
		}
	}
	if !t.skips && !t.ended {
		t.lines = append(t.lines, line...)
		if extra := len(t.lines) - maxStderr; extra > 0 {
			t.lines = append(t.lines[:0], t.lines[extra:]...)
		}
	}
	return line, job, true
}

// latest returns the label of the latest job that the process was given, or "".
func (t *tail) latest() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.job
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(strings.ToValidUTF8(string(t.lines), "\uFFFD"))
}

// An echo writes each line of a worker's output to the log, with the ids of the job and its caller.
type echo struct {
	log      *slog.Logger
	tail     *tail
	isStderr bool
}

// Write implements [io.Writer].
func (e *echo) Write(line []byte) (int, error) {
	text, job, ok := line, e.tail.latest(), true
	if e.isStderr {
		text, job, ok = e.tail.take(line)
	}
	attr := slog.String("line", strings.TrimSuffix(string(text), "\n"))
	if id, caller, isJob := strings.Cut(job, "/"); ok && isJob {
		e.log.Info("worker output", attr, slog.String("context", id), slog.String("caller_id", caller))
	} else if ok {
		e.log.Info("worker output", attr)
	}
	return len(line), nil
}

// echo returns the writer for a worker's output stream of that name.
func (p *Pool) echo(w *proc, name string) io.Writer {
	log := p.log.With(slog.String("program", w.cfg.name()), slog.Uint64("worker", w.id), slog.String("stream", name))
	if w.cfg.Quiet {
		log = slog.New(slog.DiscardHandler)
	}
	return &echo{log, &w.stderr, name == "stderr"}
}
