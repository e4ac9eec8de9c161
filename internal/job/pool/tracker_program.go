package pool

import (
	"bytes"
	"cmp"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/worker"
)

// A program without a protocol learns its attempt from variables, and reports by lines on its standard error:
//
//	echo "$TANDEM_JOB_REPORT progress 3/10 page three" >&2
//	echo "$TANDEM_JOB_REPORT retry 1m" >&2
//	echo "$TANDEM_JOB_REPORT snooze 1m" >&2
//	echo "$TANDEM_JOB_REPORT no-retry" >&2
//
// The variable differs for each job, so data that the program prints is not taken for a report.

// maxReport is roughly how many bytes of a report are read, and how many characters of a reason a program gets.
const maxReport = 4096

// reportMark returns the value of TANDEM_JOB_REPORT. The end of an id is random.
func (j *job) reportMark() string { return "tandem-" + j.info.ID[max(0, len(j.info.ID)-8):] + ":" }

// attemptEnv returns the variables that tell a plain program about its run: the prefix for its progress reports, the
// number of the attempt, the allowed retries, and how the work ended that the run waited for, if any. An ordinary call
// has no tracker, and counts as a first attempt.
func (j *job) attemptEnv() []string {
	var a Attempt
	if j.tracker != nil {
		a = j.tracker.attempt
	}
	env := []string{"TANDEM_JOB_REPORT=" + j.reportMark(), "TANDEM_ATTEMPT=" + strconv.Itoa(max(1, a.Number)), "TANDEM_RETRIES=" + strconv.Itoa(a.Retries)}
	if !a.Tick.IsZero() {
		env = append(env, "TANDEM_TICK="+a.Tick.UTC().Format(time.RFC3339))
	}
	if a.After == (worker.After{}) {
		return env
	}
	return append(env, "TANDEM_AFTER_ID="+a.After.ID, "TANDEM_AFTER_STATE="+a.After.State,
		"TANDEM_AFTER_CANCELLER="+cutText(a.After.Canceller, maxReport), "TANDEM_AFTER_REASON="+cutText(a.After.Reason, maxReport))
}

// watchReports wraps the program's standard error, so that lines that report progress or ask for a retry reach the
// job's tracker. If the streams are merged, it wraps standard output. A job without a tracker needs neither.
func (j *job) watchReports(stdout, stderr io.Reader) (_, _ io.Reader) {
	if j.tracker == nil {
		return stdout, stderr
	}
	r := &reportReader{from: stderr, mark: []byte(j.reportMark() + " "), tracker: j.tracker}
	if j.program.merge {
		r.from = stdout
		return r, stderr
	}
	return stdout, r
}

// A reportReader finds the reports in the output that is read through it.
type reportReader struct {
	from    io.Reader
	mark    []byte
	tracker *Tracker
	rest    []byte // The end of the output, if a report may begin there.
}

// Read passes a program's output through unchanged, and scans it for the lines that report progress or ask for a retry.
// r.rest keeps the end, because a report may span two reads. Any error marks the end of the output.
func (r *reportReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.rest = append(r.rest, p[:n]...)
	r.rest = append(r.rest[:0], r.scan(r.rest, err != nil)...)
	return n, err
}

// scan handles the complete report lines in data, and returns the end of data at which another may begin. A line
// without a newline is also handled at the end of the output (isLast), or at maxReport bytes, which bounds the buffer.
func (r *reportReader) scan(data []byte, isLast bool) []byte {
	for {
		// r.mark is the prefix of a report. If it is missing, its start may still be at the end of data.
		at := bytes.Index(data, r.mark)
		if at < 0 {
			return data[max(0, len(data)-len(r.mark)):]
		}
		line, rest, isWhole := bytes.Cut(data[at+len(r.mark):], []byte("\n"))
		if !isWhole && !isLast && len(line) < maxReport {
			return data[at:]
		}
		r.tracker.readLine(string(bytes.TrimSpace(line)))
		data = rest
	}
}

// readLine applies a program's report: "no-retry", "retry DELAY", "snooze DELAY" or "progress DONE[/TOTAL] [TEXT]". A
// malformed report is ignored. The delay is at least a millisecond, because zero means that the job chose none.
func (t *Tracker) readLine(line string) {
	switch verb, rest, _ := strings.Cut(line, " "); verb {
	case "no-retry":
		// The first argument forbids a retry, so no delay is needed.
		t.setRetryHint(true, 0)
	case "retry":
		if delay, err := duration.Parse(rest); err == nil && delay >= 0 {
			t.setRetryHint(false, max(delay, time.Millisecond))
		}
	case "snooze":
		if delay, err := duration.Parse(rest); err == nil && delay >= 0 {
			t.snooze(delay)
		}
	case "progress":
		counts, text, _ := strings.Cut(rest, " ")
		first, second, _ := strings.Cut(counts, "/")
		done, badDone := strconv.ParseInt(first, 10, 64)
		total, badTotal := strconv.ParseInt(cmp.Or(second, "0"), 10, 64)
		if badDone == nil && badTotal == nil && min(done, total) >= 0 {
			t.setProgress(worker.Progress{Done: done, Total: total, Text: text})
		}
	}
}
