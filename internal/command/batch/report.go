package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file prints the outputs of jobs, and tells the user what has become of them.

// announce says why the command does more than run the jobs without a success.
func (r *runner) announce() {
	if r.outdated > 0 {
		r.display.say(cli.Text(fmt.Sprintf("running %s again that had succeeded: %s", jobs(r.outdated), r.why)))
	}
	if r.pending > 0 && !r.cfg.Job.Detach {
		r.display.say(fmt.Sprintf("waiting for %s that an earlier command has queued; Ctrl-C does not cancel these runs\n", jobs(r.pending)))
	}
}

// show prints the output of a, or keeps it until it is its turn.
func (r *runner) show(a *attempt) {
	if !r.cfg.KeepOrder {
		r.print(a)
		return
	}
	if a.position != r.printed { // Any number of jobs may wait, so their output must not stay in memory.
		a.stdout.held, a.stderr.held = nil, nil
	}
	r.unprinted[a.position] = a
	r.printInOrder()
}

// printInOrder prints the jobs that no earlier job holds back.
func (r *runner) printInOrder() {
	for a := r.unprinted[r.printed]; a != nil; a = r.unprinted[r.printed] {
		delete(r.unprinted, r.printed)
		r.printed++
		r.print(a)
	}
}

// print prints the output of a job, and what went wrong with it.
func (r *runner) print(a *attempt) {
	item := r.cfg.Items[a.index]
	if !r.cannotPrint {
		r.printOutput(a, item)
	}
	problem := a.problem()
	if a.lost != nil {
		problem = "the job has succeeded, but its output is missing or incomplete: " + a.lost.Error()
	}
	if problem != "" && !a.isCanceled {
		if a.result.ID != (identity.UUID{}) {
			problem += " (job " + journal.Short(a.result.ID) + ")"
		}
		r.display.say(cli.Text(fmt.Sprintf("line %d, %.100q: %s", item.Line, item.Text, problem)))
		if e, ok := errors.AsType[*cli.Error](a.err); ok && e.Hint != "" && e.Hint != r.lastHint {
			r.lastHint = e.Hint
			r.display.say(cli.Text("  hint: " + cli.Named(e.Hint)))
		}
	}
}

// printOutput prints the logs of a, and then records that, see B2.
func (r *runner) printOutput(a *attempt, item Item) {
	stdout, stderr := r.cfg.tagged(r.display.stdout, item), r.cfg.tagged(r.display.stderr, item)
	if err := errors.Join(a.stdout.copyTo(stdout), a.stderr.copyTo(stderr)); err != nil {
		r.cannotPrint = true
		r.stop(cli.Errorf(cli.Failed, "the same command again prints the rest", "print: %w", err))
		return
	}
	if !a.step.isJob() {
		r.reprinted++
	}
	mayComeLater := cli.CodeOf(a.lost) == cli.Unreachable
	if a.lost != nil {
		_ = os.Remove(a.stdout.path) // A later command must not take a part for the whole. There may be none.
		// Whoever queues runs need not want their outputs.
		if a.step != toCopy || r.cfg.PrintSkipped || mayComeLater {
			r.outputFailure = cli.Errorf(cli.Failed, "--again runs the jobs of a list again", "not all outputs were printed")
		}
	}
	if a.isDue && !mayComeLater {
		if err := r.files.recordOutput(a.key, printed); err != nil {
			r.stop(errLogs(err))
		}
	}
}

// summary returns what has become of all jobs.
func (r *runner) summary(took time.Duration) string {
	t := r.tally
	notRun := t.total - t.succeeded - t.failed - t.canceled
	text := fmt.Sprintf("%s in %v: %s\nlogs: %s", jobs(len(r.tasks)), took.Round(10*time.Millisecond),
		r.counts(fmt.Sprintf("%d succeeded", t.succeeded), notRun), r.files.dir)
	if t.canceled > 0 && r.failure != nil && errors.Is(r.failure, context.Canceled) {
		text += cli.Named("\nsee what the cancel has stopped with: tandem explain ") + journal.Short(r.canceled)
	}
	if link := r.linkToFailure(); link != "" {
		text += "\n" + strings.TrimSpace(cli.LinkLine(link))
	}
	if r.skipped > r.reprinted && r.failure == nil {
		text += "\nthe output of " + jobs(r.skipped-r.reprinted) + " is not printed again; --print-skipped prints it from the logs"
	}
	if r.edited > 0 {
		text += fmt.Sprintf("\nresults of skipped jobs that have changed here since they were fetched: %d", r.edited)
	}
	switch {
	case t.succeeded < t.total:
		text += "\nthe same command again runs the " + jobs(t.total-t.succeeded) + " without a success"
	case r.skipped > 0:
		text += "\n--again also runs the jobs that had succeeded"
	}
	return cli.Text(text)
}

// linkToFailure returns the link to the first job that has failed, or else to one that was canceled, or "". Jobs that are no
// runs have no page in common.
func (r *runner) linkToFailure() string {
	id := cmp.Or(r.failed, r.canceled)
	switch {
	case id == identity.UUID{}:
		return ""
	case r.cfg.Job.Unattended > 0:
		return r.cfg.links().Run(id)
	}
	return r.cfg.links().Explain(id)
}

// counts returns first, and the other numbers of jobs that are not zero.
func (r *runner) counts(first string, notRun int) string {
	parts := []string{first}
	for _, part := range []struct {
		n    int
		what string
	}{
		{r.tally.failed, "failed"},
		{r.tally.canceled, "canceled"},
		{notRun, "not started"},
		{r.skipped, "skipped (succeeded before)"},
		{r.pending, "skipped (still queued or running)"},
		{r.unknown, "skipped (state unknown)"},
	} {
		if part.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", part.n, part.what))
		}
	}
	return strings.Join(parts, ", ")
}
