package remote

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// maxFollowed is how many runs of a batch are followed at once. The output of others is printed when one has ended.
const maxFollowed = 128

// LogsOfBatch prints the output of each started run of s, the oldest first. Each line begins with the id of its run and a
// tab. If view follows, it returns when all runs have ended.
func LogsOfBatch(ctx context.Context, c Cluster, s batches.Selection, view runs.View, stdout, stderr io.Writer) error {
	if view.Attempt != 0 {
		return cli.Errorf(cli.Usage, "give the id of one run; tandem runs lists them", "--attempt is not for a batch or a label")
	}
	ctx, fail := context.WithCancelCause(ctx)
	p := &logPrinter{cluster: c, view: view, stdout: stdout, stderr: stderr, fail: fail, isSeen: make(map[identity.UUID]bool)}
	p.followers.SetLimit(maxFollowed)
	defer p.followers.Wait() //nolint:errcheck // They return no errors.
	defer fail(nil)
	q := s.Query()
	q.Limit = math.MaxInt32
	away := outage{note: NotesTo(&lineTagger{p: p, to: stderr}), action: "trying again"}
	for {
		begun := time.Now()
		list, err := runs.ListAll(ctx, c.List, q)
		pause := max(maxPoll, 4*time.Since(begun))
		all := slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return !s.Has(&r) })
		isOver := !slices.ContainsFunc(all, func(r journal.Run) bool { return !r.IsOver() })
		if err == nil || !isOver {
			away.end()
		}
		p.printNew(ctx, all)
		switch {
		case err != nil && (view.NoFollow || !IsTemporary(err)):
			return cmp.Or(context.Cause(ctx), ExplainRun(err))
		case err == nil && (view.NoFollow || isOver):
			return p.finish(ctx, &list, s, all)
		case err != nil && isOver:
			if err := away.backOff(ctx, err); err != nil {
				return err
			}
		case sleep.For(ctx, pause) != nil:
			return context.Cause(ctx)
		}
	}
}

// A logPrinter prints the output of several runs.
type logPrinter struct {
	cluster   Cluster
	view      runs.View
	fail      context.CancelCauseFunc // Ends all after a failed write.
	isSeen    map[identity.UUID]bool
	followers errgroup.Group
	missing   atomic.Int64 // The runs whose output is not complete.

	mu             sync.Mutex // Guards the outputs.
	stdout, stderr io.Writer
}

// printNew prints the runs that have begun since the last call. all has the newest first.
func (p *logPrinter) printNew(ctx context.Context, all []journal.Run) {
	for _, run := range slices.Backward(all) {
		if run.State == journal.RunQueued || p.isSeen[run.ID] || ctx.Err() != nil {
			continue
		}
		p.isSeen[run.ID] = true
		if run.IsOver() || p.view.NoFollow {
			p.print(ctx, run)
			continue
		}
		p.followers.Go(func() error {
			p.print(ctx, run)
			return nil
		})
	}
}

func (p *logPrinter) print(ctx context.Context, run journal.Run) {
	tag := journal.Short(run.ID) + "\t"
	stdout, stderr := &lineTagger{p: p, to: p.stdout, tag: tag}, &lineTagger{p: p, to: p.stderr, tag: tag}
	err := logsOf(ctx, p.cluster, run, p.view, stdout, stderr)
	stdout.endLine()
	stderr.endLine()
	if err != nil && ctx.Err() == nil {
		p.missing.Add(1)
		fmt.Fprint(stderr, cli.Text(err.Error()))
	}
}

// finish waits for the runs that are followed, and says what has not been printed.
func (p *logPrinter) finish(ctx context.Context, list *journal.RunList, s batches.Selection, all []journal.Run) error {
	_ = p.followers.Wait() // They return no errors.
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if queued := len(all) - len(p.isSeen); queued > 0 {
		fmt.Fprintf(p.stderr, "runs that wait for a worker: %d\n", queued)
	}
	fmt.Fprint(p.stderr, Omissions(list, s.ID))
	if n := p.missing.Load(); n > 0 {
		return cli.Errorf(cli.Failed, "nodes keep more output with --run-log-dir", "%s: output is missing for %d of %d runs", s.Name(), n, len(all))
	}
	return nil
}

// maxLine is the length from which a line is printed in pieces, each on a line of its own.
const maxLine = 1 << 20

// A lineTagger writes whole lines of one run, each after a tag.
type lineTagger struct {
	p       *logPrinter
	to      io.Writer
	tag     string
	partial []byte // The line that has not ended yet.
}

// Write implements [io.Writer].
func (t *lineTagger) Write(data []byte) (int, error) {
	var lines []byte
	for line := range bytes.Lines(data) {
		t.partial = append(t.partial, line...)
		if line[len(line)-1] == '\n' || len(t.partial) >= maxLine {
			lines = append(append(lines, t.tag...), bytes.TrimSuffix(t.partial, []byte("\n"))...)
			lines, t.partial = append(lines, '\n'), t.partial[:0]
		}
	}
	t.p.mu.Lock()
	defer t.p.mu.Unlock()
	if _, err := t.to.Write(lines); err != nil {
		t.p.fail(fmt.Errorf("print: %w", err))
		return 0, err
	}
	return len(data), nil
}

// endLine writes the last line, if that has no end.
func (t *lineTagger) endLine() {
	if len(t.partial) > 0 {
		_, _ = t.Write([]byte("\n")) // A failure ends the printer.
	}
}
