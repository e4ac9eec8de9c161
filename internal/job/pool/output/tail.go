// Package output reads what the programs of a pool print: it splits that into lines, logs them, and keeps the end of
// standard error for errors to quote.
package output

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"

	"go.opentelemetry.io/otel/trace"
)

// MaxTail is how many bytes of standard error an error quotes.
const MaxTail = 2 << 10

// A Tail keeps the last MaxTail bytes of standard error, for errors to quote. Before the first job it keeps
// all output; later only what the process has written since its current job began, so that a caller never sees
// output of another job. The worker writes a mark to standard error where a job begins, because earlier output
// may still be in the pipe when the pool gives it the next job. While jobs overlap, their output cannot be told
// apart, so nothing is kept until a job begins alone, except for the summary of a [crash], which ends them all.
type Tail struct {
	Secret string // The random prefix of all marks. If empty, there are no marks.

	mu         sync.Mutex // Guards what follows.
	lines      []byte
	crash      crash
	job        string // The label of the latest job that the process was given.
	ended      bool   // That job has ended, or is not alone.
	awaitsMark bool   // The mark of that job has not come yet, so lines belong to an earlier one.
	marked     string // The label in the latest mark that has come.

	isComplete bool          // The mark of that job has come a second time, so no more of its lines follow.
	complete   chan struct{} // Closed then. It is nil until somebody waits for that.
}

// Begin resets t for a new job, which the text job identifies. It returns the mark, a line that the worker writes to
// standard error where the job's output begins.
func (t *Tail) Begin(job string) (mark string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines, t.crash = nil, crash{}
	t.job = job
	t.ended = false
	// Lines before the mark belong to earlier jobs. Secret is the random prefix that tells marks from other output. If
	// it is empty, there are no marks to wait for.
	t.awaitsMark = t.Secret != ""
	t.isComplete, t.complete = false, nil
	return t.Secret + job
}

// Complete returns a channel that is closed when the worker has marked the end of the latest job's lines. Only some
// workers do that, and only after a cancel.
func (t *Tail) Complete() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.complete == nil {
		t.complete = make(chan struct{})
		if t.isComplete {
			close(t.complete)
		}
	}
	return t.complete
}

// End forgets everything, and keeps only a crash until the next job begins.
func (t *Tail) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines, t.ended = nil, true
	t.crash = crash{}
}

// Share is called when a job begins beside others, so that their output cannot be told apart. It drops the kept lines,
// and keeps none until a job begins alone. It also clears the job labels, so that lines are logged without the ids of a
// job.
func (t *Tail) Share() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = nil
	t.ended = true
	t.job = ""
	t.marked = ""
}

// take processes a line of standard error, and keeps it for error messages if it belongs to the latest job. It returns
// the line without any mark, and the label of the job that wrote it. ok is false if the line was only a mark.
//
// The worker separates the output of jobs with marks: the random prefix t.Secret followed by a job's label. t.job is
// the label of the latest job, and t.marked is the one in the latest mark. The first mark of the latest job ends the
// skipping of older output (t.awaitsMark), and the second says that the job's output is complete.
func (t *Tail) take(line []byte) (rest []byte, job string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A worker need not write marks. Its lines then count for the latest job.
	job = cmp.Or(t.marked, t.job)
	// Without a secret, the process writes no marks.
	if t.Secret != "" {
		if before, mark, found := bytes.Cut(line, []byte(t.Secret)); found {
			// Text before the mark still belongs to the job of the previous mark.
			job, t.marked = t.marked, string(bytes.TrimSpace(mark))
			if !t.awaitsMark && t.marked == t.job && !t.isComplete {
				t.keep(before) // The job's last line may be unfinished, like a progress display.
				t.isComplete = true
				if t.complete != nil {
					close(t.complete)
				}
			}
			t.awaitsMark = t.awaitsMark && t.marked != t.job
			// t.job is empty if jobs began to overlap after this mark was written. Later lines then belong to no known
			// job.
			if t.job == "" {
				t.marked = ""
			}
			return before, job, len(before) > 0
		}
	}
	t.keep(line)
	return line, job, true
}

// keep adds text to the last MaxTail bytes of standard error, which an error may quote. It ignores text from before the
// mark that begins the latest job's output, and from after that job's end. t.mu is held.
func (t *Tail) keep(text []byte) {
	if t.ended {
		t.crash.take(text)
	} else if !t.awaitsMark {
		t.lines = append(t.lines, t.crash.take(text)...)
		if extra := len(t.lines) - MaxTail; extra > 0 {
			t.lines = append(t.lines[:0], t.lines[extra:]...)
		}
	}
}

// latest returns the label of the latest job that the process was given, or "".
func (t *Tail) latest() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.job
}

// String returns what an error may quote. A crash comes first, because lists show only the start of an error.
func (t *Tail) String() string {
	summary, lines := t.parts()
	return tidy(summary + lines[max(0, len(summary)+len(lines)-MaxTail):])
}

// parts returns the summary of a crash, if there was one, and the other lines.
func (t *Tail) parts() (summary, lines string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.crash.String(), string(t.lines)
}

// tidy returns text as valid UTF-8, without space at its ends.
func tidy(text string) string { return strings.TrimSpace(strings.ToValidUTF8(text, "\uFFFD")) }

// An Echo writes each line of a worker's output to the log, with the ids of the job, its caller and its trace.
type Echo struct {
	Log      func() *slog.Logger // Most programs never write to standard error, and need none.
	Tail     *Tail
	IsStderr bool
	Span     trace.SpanContext // That of all lines, if the process has only one job.
	Router   *Router           // Otherwise it knows the span of each line. It may be nil.
}

// Write logs one line, with the ids of its job and caller if they are known. A line of standard error also goes to the
// Tail, and is not logged if it only marks the start or end of a job.
func (e *Echo) Write(line []byte) (int, error) {
	text := line
	job := e.Tail.latest()
	hasText := true
	if e.IsStderr {
		text, job, hasText = e.Tail.take(line)
	}
	if !hasText {
		return len(line), nil
	}
	span := e.Span
	if !span.IsValid() && e.Router != nil {
		span = e.Router.latestSpan(e.IsStderr)
	}
	ctx := trace.ContextWithSpanContext(context.Background(), span)
	attr := slog.String("line", strings.TrimSuffix(string(text), "\n"))
	// The label of a job is "CONTEXT/CALLER". It is empty if the job is not known.
	if id, caller, isJob := strings.Cut(job, "/"); isJob {
		// Log: A line that a worker printed. The pool's setting `quiet` turns these off.
		e.Log().InfoContext(ctx, "worker output", attr, slog.String("context", id), slog.String("caller_id", caller))
	} else {
		e.Log().InfoContext(ctx, "worker output", attr)
	}
	return len(line), nil
}
