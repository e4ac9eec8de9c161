package mcpserver

import (
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// describeRun returns the line that tells a model the state of run.
func describeRun(run journal.Run) string {
	line := fmt.Sprintf("Run %v: %s", run.ID, actorname.InText(run.Verdict()))
	if run.Attempt > 1 {
		line += "; " + queue.AttemptText(&run)
	}
	if run.State == journal.RunQueued && run.NotBefore.After(time.Now()) {
		line += "; due at " + run.NotBefore.UTC().Format(time.RFC3339)
	}
	if w := run.Waits; w != nil && w.Cause != journal.WaitDelay && w.Cause != journal.WaitHold {
		line += "; " + w.Text
	}
	if p := run.Progress; p != nil {
		line += fmt.Sprintf("; progress %d", p.Done)
		if p.Total > 0 {
			line += fmt.Sprintf(" of %d", p.Total)
		}
		if p.Text != "" {
			line += fmt.Sprintf(" %q", p.Text)
		}
	}
	return line
}

// describeAttempts returns a further line for each earlier attempt of run.
func describeAttempts(run *journal.Run) string {
	var lines strings.Builder
	for _, a := range run.Earlier() {
		fmt.Fprintf(&lines, "\nAttempt %d on %s: %s: %.200q", a.Number, a.Node.Name, queue.StateName(&a), actorname.InText(a.Reason))
	}
	return lines.String()
}

// describeDescendants returns a further line about the descendants of a canceled run, or "".
func describeDescendants(s *runs.Stopped) string {
	switch {
	case s.GoOn > 0:
		return fmt.Sprintf("\nRuns that it has started and that go on: %d. To stop them, cancel it again with tree: true.", s.GoOn)
	case s.Descendants > 0:
		return fmt.Sprintf("\nRuns that it has started and that were canceled: %d.", s.Descendants)
	}
	return ""
}
