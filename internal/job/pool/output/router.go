package output

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"sync"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/job"
)

// MaxLast is how many bytes of its output a [Job] keeps.
//
// Limit (pools): Output that is kept with a failed call: the last {bytes}. Earlier output is only in the node's log.
const MaxLast = 8 << 10

const (
	// workerPrefix begins each line that a job gets, although it may be that of another job.
	workerPrefix = "[worker] "
	// withheld stands for such lines if they may be another owner's.
	withheld = workerPrefix + "(some output is only in the node's log, because it may be that of another owner's job)\n"
)

// A Router gives the output of one worker to its jobs. It is safe for concurrent use.
//
// A job gets the text that has its tag, and text without a tag unless the worker is shared. Other text is the worker's,
// also that of a job that is over, and all jobs get it with a prefix. But no job gets text that may be another owner's;
// see [audience].
type Router struct {
	Secret   string // The random prefix of all marks and tags.
	IsShared bool   // Text without a tag need not be that of the job that runs.

	mu       sync.Mutex // Guards what follows, and the jobs.
	jobs     []*Job
	audience audience
	quotable []byte // The end of the standard error that jobs have got since the latest one began.
	// A job was denied some text since the worker was last idle. That may have been the report of a crash.
	hasWithheld bool
	// The spans of the jobs that have written the latest text; zero if that is not known.
	stdoutSpan, stderrSpan trace.SpanContext
}

// A Job gets output from a [Router].
type Job struct {
	ID    uint64
	Owner string
	IsApp bool // The owner is an app, whose schedule has started the job or one of its ancestors.
	// Ctx has the job's span, which is looked up only if the job prints. It may be nil.
	Ctx context.Context
	// To gets each piece in order, and may be nil. It must not keep the bytes. The worker waits meanwhile.
	To func(job.Output)

	last              []byte
	streams           *[2]stream // Standard output and error. It is nil while the job has got nothing.
	hasWithheldNotice bool       // It has got the line withheld.

	overlapsOtherOwner bool // A job of another owner has run at the same time.
}

// A stream says where the standard output or error of a job stands.
type stream struct {
	runes     job.RuneBuffer
	isInLine  bool
	isWorkers bool // The latest text was the worker's.
}

// MarkPrefix returns the Secret for the worker's [Tail].
func (r *Router) MarkPrefix() string { return r.Secret + string(beginsMark) }

// Tap returns the writer for one output of the worker, which passes the text to the jobs and to log. It implements
// [process.Tap].
func (r *Router) Tap(log io.Writer, isStderr bool) io.Writer {
	return &splitter{router: r, secret: []byte(r.Secret), log: log, isStderr: isStderr}
}

// TrustTags says that the worker gives a job's tag to no thread or task that may serve another owner, too.
func (r *Router) TrustTags() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.audience.trustsTags = true
}

// SetAppLeftovers says whether processes still run that the job of an app has left.
func (r *Router) SetAppLeftovers(exist bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.audience.hasAppLeftovers = exist
}

// Quote returns the standard error that the error message of the latest job may quote. t has all that the worker wrote
// during that job. If the worker served several owners, that may include another owner's text, so Quote returns only
// what was routed to the job. An empty t means that nothing may be quoted, as when jobs overlap.
func (r *Router) Quote(t *Tail) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.audience.hasSeveralOwners() {
		return t.String()
	}
	switch summary, lines := t.parts(); {
	case summary != "" && !r.hasWithheld && !r.audience.hasSeveralUsers():
		return tidy(summary)
	case tidy(lines) != "":
		return tidy(string(r.quotable))
	case summary != "":
		return tidy(withheld)
	}
	return ""
}

// Begin routes output to j from now on. It records the owner of j, which decides who may read which text, and forgets
// the standard error of earlier jobs, which an error of j must not quote.
func (r *Router) Begin(j *Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.audience.add(j, r.jobs)
	r.quotable = nil
	r.hasWithheld = r.hasWithheld && len(r.jobs) > 0
	r.jobs = append(r.jobs, j)
}

// End stops routing output to j. Afterwards, j.To is not called any more.
func (r *Router) End(j *Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.jobs = slices.DeleteFunc(r.jobs, func(other *Job) bool { return other == j })
	// streams is nil if j got no output. Otherwise flush any incomplete UTF-8 character that is held back, first for
	// standard output and then for standard error.
	if j.streams != nil {
		j.send(false, j.streams[0].runes)
		j.send(true, j.streams[1].runes)
		j.streams = nil
	}
}

// route passes text to the running job with that id. If the text is untagged or its job has ended, it goes to all
// running jobs. It is then labeled as the worker's, except for untagged text of a worker that is not shared. A job gets
// a notice instead of text that may be another owner's.
//
// A tag is the job id that a worker puts before its text. A worker is shared if it runs several jobs at once or is an
// HTTP or MCP server, so its untagged text need not come from the running job.
func (r *Router) route(id uint64, isStderr bool, text []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isStderr {
		r.stderrSpan = r.spanOf(id)
	} else {
		r.stdoutSpan = r.spanOf(id)
	}
	if i := slices.IndexFunc(r.jobs, func(j *Job) bool { return j.ID == id }); i >= 0 {
		if j := r.jobs[i]; r.audience.mayReadTagged(j) {
			// The text is the job's own, so it gets no label.
			r.give(j, isStderr, false, text)
		} else {
			r.withhold(j)
		}
		return
	}
	isWorkers := r.IsShared || id != untagged
	// Jobs that an application's own schedules start may print any user's data. So users must not get text that may
	// come from such a job.
	mayBeApps := r.audience.mayBeApps(id, r.jobs)
	for _, j := range r.jobs {
		if r.audience.mayReadStray(j, mayBeApps) {
			r.give(j, isStderr, isWorkers, text)
		} else {
			r.withhold(j)
		}
	}
}

// spanOf returns the span of the running job with that id. Text without a tag counts for a job that runs alone. r.mu is
// held.
func (r *Router) spanOf(id uint64) trace.SpanContext {
	isAlone := id == untagged && len(r.jobs) == 1
	for _, j := range r.jobs {
		if j.ID == id || isAlone {
			return trace.SpanContextFromContext(j.Ctx)
		}
	}
	return trace.SpanContext{}
}

// latestSpan returns the span of the job whose text the log is getting from one of the two streams.
func (r *Router) latestSpan(isStderr bool) trace.SpanContext {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isStderr {
		return r.stderrSpan
	}
	return r.stdoutSpan
}

// give passes text to j, and keeps the last MaxTail bytes of standard error for error messages. isWorkers says that the
// text cannot be attributed to j, and is labeled as the worker's. r.mu is held.
func (r *Router) give(j *Job, isStderr, isWorkers bool, text []byte) {
	text = j.write(isStderr, isWorkers, text)
	if isStderr {
		r.quotable = append(r.quotable, text...)
		r.quotable = r.quotable[max(0, len(r.quotable)-MaxTail):]
	}
}

// withhold tells j, once, that some output is withheld because it may be another owner's. r.mu is held.
func (r *Router) withhold(j *Job) {
	r.hasWithheld = true
	if !j.hasWithheldNotice {
		j.hasWithheldNotice = true
		// The notice goes to standard error as the worker's text. give adds the prefix, so it is cut off here.
		r.give(j, true, true, []byte(withheld[len(workerPrefix):]))
	}
}

// write passes text, which must not be empty, to the standard output or error of j, and returns it with any prefixes.
// isWorkers says that the text cannot be attributed to j, so each line gets a prefix. An unfinished line is ended when
// the source changes, so that the two never share a line.
func (j *Job) write(isStderr, isWorkers bool, text []byte) []byte {
	if j.streams == nil {
		j.streams = new([2]stream)
	}
	s := &j.streams[0]
	if isStderr {
		s = &j.streams[1]
	}
	if s.isInLine && s.isWorkers != isWorkers {
		j.send(isStderr, s.runes.Next([]byte("\n")))
		s.isInLine = false
	}
	if isWorkers {
		text = withPrefix(text, s.isInLine)
	}
	s.isInLine, s.isWorkers = text[len(text)-1] != '\n', isWorkers
	// runes holds back an incomplete UTF-8 character until its remaining bytes arrive.
	j.send(isStderr, s.runes.Next(text))
	return text
}

// withPrefix returns text with workerPrefix before each line that begins in it. If isInLine is set, text continues an
// unfinished line, which has its prefix already.
func withPrefix(text []byte, isInLine bool) (marked []byte) {
	for line := range bytes.Lines(text) {
		if !isInLine {
			marked = append(marked, workerPrefix...)
		}
		marked, isInLine = append(marked, line...), false
	}
	return marked
}

// send passes text to the callback j.To, if there is one, and keeps the latest output in j.last, to be reported if the
// job fails. That buffer is trimmed only at twice MaxLast, so that copies are rare.
func (j *Job) send(isStderr bool, text []byte) {
	if len(j.last) > 2*MaxLast {
		j.last = append(j.last[:0], j.last[len(j.last)-MaxLast:]...)
	}
	j.last = append(j.last, text[max(0, len(text)-MaxLast):]...)
	if j.To == nil || len(text) == 0 {
		return
	}
	if isStderr {
		j.To(job.Output{Stderr: text})
	} else {
		j.To(job.Output{Stdout: text})
	}
}

// Last returns the end of both streams as UTF-8, in at most MaxLast bytes. j must have ended.
func (j *Job) Last() string {
	text := strings.ToValidUTF8(string(j.last), "\uFFFD")
	return strings.ToValidUTF8(text[max(0, len(text)-MaxLast):], "")
}
