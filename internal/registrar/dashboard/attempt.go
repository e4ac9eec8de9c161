package dashboard

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// earlierAttempt parses the parameter attempt. It returns zero for the latest attempt of run, which is the default.
func earlierAttempt(run *journal.Run, text string) (int, error) {
	n, err := strconv.Atoi(text)
	if text == "" || n == max(run.Attempt, 1) { // A run without retries has Attempt 0.
		return 0, nil
	}
	if err != nil || !slices.ContainsFunc(run.Earlier(), func(a journal.Attempt) bool { return a.Number == n }) {
		return 0, notFound("run %s has no attempt %.40q, or no longer lists it", journal.Short(run.ID), text)
	}
	return n, nil
}

// addAttempt adds the whole error of the attempt that text names, if that is an earlier one and u may read it. Without
// its record, the page shows the start of the error, which the run has.
func (d *Dashboard) addAttempt(details *runDetails, text string, u user) error {
	n, err := earlierAttempt(&details.Run, text)
	if n == 0 || !u.Viewer.Reads(details.Run.By) {
		return err
	}
	record, incomplete := d.cfg.History.ReadRecord(queue.AttemptID(details.Run.ID, n))
	details.Doubt = cmp.Or(details.Doubt, uncertain.Reason(incomplete))
	if record != nil && u.Viewer.Reads(record.Run.By) { // Another owner may have had the id before.
		details.AttemptError = errorOf(new(runs.RecordedEnd(record.Run, record)))
	}
	return nil
}

// addTrace adds the trace of a run that has not succeeded, or not at its first attempt. All attempts share one trace.
func (d *Dashboard) addTrace(details *runDetails) {
	run := &details.Run
	if run.Attempts == nil && (!run.IsOver() || run.State == journal.RunOK) {
		return
	}
	record, incomplete := d.cfg.History.ReadRecord(queue.RecordID(run))
	if record == nil {
		details.Doubt = cmp.Or(details.Doubt, uncertain.Reason(incomplete))
		return
	}
	details.Trace = runs.TraceOf(record)
	if e := d.cfg.Explainer; e != nil && details.Trace != (journal.TraceID{}) {
		details.TraceURL = strings.ReplaceAll(e.TraceURL, "{trace_id}", details.Trace.String())
	}
}
