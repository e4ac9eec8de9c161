package remote

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file describes the attempts, the plan and the progress of a run. Its texts are not yet safe for a terminal.

// Details returns what follows the state of run: its attempt, what it waits for, and its progress, in parentheses after
// a space. A plain run has none.
func Details(run *journal.Run, now time.Time) string {
	var parts []string
	if run.Call {
		parts = append(parts, "call")
	}
	if run.Repeats != (identity.UUID{}) {
		parts = append(parts, "retry of "+journal.Short(run.Repeats))
	}
	if earlier := run.Earlier(); len(earlier) > 0 && earlier[len(earlier)-1].State == queue.Snoozed {
		parts = append(parts, fmt.Sprintf("attempt %d after a snooze", run.Attempt))
	} else if run.Attempt > 1 {
		parts = append(parts, queue.AttemptText(run))
	}
	if run.State == journal.RunQueued && run.NotBefore.After(now) {
		parts = append(parts, "due in "+max(time.Second, run.NotBefore.Sub(now).Round(time.Second)).String())
	}
	if text, ok := waitText(run); ok {
		parts = append(parts, text)
	}
	if run.Progress != nil && run.State != journal.RunOK {
		parts = append(parts, progressText(run.Progress))
	}
	if len(parts) == 0 {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}

// waitText says what a queued run waits for. It leaves out a delay and a hold, which the due time and the reason of the
// run already show.
func waitText(run *journal.Run) (text string, ok bool) {
	if run.State != journal.RunQueued {
		return "", false
	}
	if w := run.Waits; w != nil {
		isAfter := w.Cause == journal.WaitAfter && run.After != identity.UUID{}
		hasOwnText := w.Cause == journal.WaitDelay || isAfter || w.Cause == journal.WaitHold
		if !hasOwnText {
			return oneLine(w.Text), true
		}
	}
	if runopt.IsList(run.After) && run.Attempt <= 1 {
		return "after a list of runs", true
	}
	if run.After != (identity.UUID{}) && run.Attempt <= 1 {
		return "after " + journal.Short(run.After), true
	}
	return "", false
}

// progressText returns a text like "3/10 reading".
func progressText(p *journal.Progress) string {
	count := strconv.FormatInt(p.Done, 10)
	if p.Total > 0 {
		count += "/" + strconv.FormatInt(p.Total, 10)
	}
	return fmt.Sprintf("%.80s", oneLine(count+" "+p.Text))
}

// DescribeAttempt says on one line where and how an attempt has ended.
func DescribeAttempt(a *journal.Attempt) string {
	end := queue.StateName(a)
	if a.Drained {
		end = "drained"
	}
	if a.Reason != "" {
		end += ": " + actorname.InText(a.Reason)
	}
	return oneLine(fmt.Sprintf("attempt %d on %s: %s", a.Number, a.Node.Name, end))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// toldAttempts is the number of the last failed attempt of which the user has been told.
type toldAttempts int

// news returns a line for each later attempt of run that has failed. The lines are safe for a terminal.
func (t *toldAttempts) news(run *journal.Run) string {
	var lines strings.Builder
	for _, a := range run.Earlier() {
		if a.Number > int(*t) {
			*t = toldAttempts(a.Number)
			verb := " is retried after "
			if a.State == queue.Snoozed {
				verb = " waits again after "
			}
			lines.WriteString(cli.Text("run " + journal.Short(run.ID) + verb + DescribeAttempt(&a)))
		}
	}
	return lines.String()
}
