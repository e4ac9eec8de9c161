// Package batch runs one job for each line of a list, for node exec --each. It follows the conventions of GNU parallel.
//
// A job is known by a key: the hash of all that it is told to do. A directory of results records the keys of the jobs
// that have succeeded, so the same command again skips these, however the list was edited meanwhile. The rules are:
//
//	B1 A job is skipped only if it has succeeded, the files that it sends are the same, and its results are there.
//	B2 An output counts as printed only after it was. Otherwise the next command prints it.
//	B3 A command waits for the runs that an earlier one has queued. With Detach, it adds its runs to their batch.
//	B4 A command forgets nothing about the jobs that are not in its list.
//	B5 What can never work is refused before the first job.
//	B6 The runs of one group are queued in the order of the list.
//	B7 A job whose start was interrupted is queued again if it has no run, and never gets two.
//	B8 A command that has nothing left to run, await or print fails, unless sent files show that nothing has changed.
package batch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// A Config describes a batch. If its template has Detach, the jobs are queued as runs, and nothing waits for them.
type Config struct {
	Template
	Items     []Item
	List      fs.FileInfo // The file that Items are from, or nil.
	Jobs      int         // The most jobs at once; with Detach, the limit of the batch. If zero, as many as keep all workers busy.
	KeepOrder bool        // Print the outputs in the order of the list.
	Halt      Halt
	Dir       string // The directory of results.
	Joblog    string // The path of the job log. If empty, it is in Dir.
	Again     bool   // Also run the jobs that have succeeded.
	// RerunUnknown also runs the jobs whose earlier runs may go on, or may have succeeded.
	RerunUnknown bool
	// PrintSkipped also prints the outputs that an earlier command has printed.
	PrintSkipped bool

	Stdout, Stderr io.Writer
	// Links returns the dashboard, for the link to the batch or to a failure. It may be nil.
	Links func() weblink.Base
}

func (c *Config) links() weblink.Base {
	if c.Links == nil {
		return ""
	}
	return c.Links()
}

// A Batch is a list of jobs that are ready to run.
type Batch struct {
	cfg       Config
	tasks     []task // One for each item.
	isOffline bool   // Earlier runs are not looked up, so all are in doubt.
}

// A task is a job before its template is filled, which takes less memory.
type task struct {
	index int // In Config.Items.
	key   key
	step  step
}

// New checks that each item makes a job, so that a bad line is reported before anything runs.
func New(cfg Config) (*Batch, error) {
	b := &Batch{cfg: cfg, tasks: make([]task, len(cfg.Items))}
	seen := make(map[key]int32, len(cfg.Items))
	for i, item := range cfg.Items {
		job, err := cfg.jobFor(item, i)
		if err != nil {
			return nil, err
		}
		if job.NeedsPool() {
			if _, err := job.Plan(); err != nil {
				return nil, atLine(item, err)
			}
		}
		k := keyOf(&job)
		if seen[k]++; seen[k] > 1 { // Each copy of a line is a job of its own.
			k = hash([]string{string(k[:]), strconv.Itoa(int(seen[k]))})
		}
		b.tasks[i] = task{index: i, key: k}
	}
	return b, nil
}

// atLine returns err, which keeps its hint and exit code, as an error of the job of item.
func atLine(item Item, err error) error {
	return fmt.Errorf("line %d, %.100q: %w", item.Line, item.Text, err)
}

// logPath returns the path of the logs of t, without an extension.
func (b *Batch) logPath(t task) string {
	return filepath.Join(b.cfg.Dir, fileName(b.cfg.Items[t.index].Text, t.key))
}

// job returns the job of t.
func (b *Batch) job(t task) remote.Job {
	job, _ := b.cfg.jobFor(b.cfg.Items[t.index], t.index) // New has seen it succeed.
	return job
}

// ErrNeedsCluster says that only the cluster knows which jobs would run.
var ErrNeedsCluster = errors.New("an earlier command has queued runs of this batch")

// DryRun prints the command of each job that [Batch.Run] would run. c may be nil; see [ErrNeedsCluster].
func (b *Batch) DryRun(ctx context.Context, c remote.Cluster) error {
	p, err := b.newPlan(ctx, c, nil)
	if err != nil {
		return err
	}
	out, skipped := bufio.NewWriter(b.cfg.Stdout), len(b.tasks)
	for _, t := range p.todo {
		if t.step == toRun {
			skipped--
			fmt.Fprintln(out, cli.Named("tandem exec"), b.cfg.describe(new(b.job(t))))
		}
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if skipped > 0 {
		fmt.Fprintf(b.cfg.Stderr, "%s would be skipped; --again runs all\n", jobs(skipped))
	}
	return nil
}

// DryRunOffline prints the command of each job that would run, when the cluster cannot be asked. It also prints the
// jobs that an earlier command has queued, unless they are known to have succeeded.
func (b *Batch) DryRunOffline(ctx context.Context) error {
	offline := *b
	offline.isOffline = true
	offline.cfg.RerunUnknown = true
	return offline.DryRun(ctx, nil)
}

// Run runs the jobs on c, and prints a summary. When ctx is done, it cancels them as one cancel, and waits for their
// end. code is the exit code for the jobs that have failed, and err is a failure of the batch itself.
func (b *Batch) Run(ctx context.Context, c remote.Cluster) (code cli.Code, err error) {
	files, err := openResults(b.cfg.Dir, b.cfg.Joblog)
	if err != nil {
		return cli.OK, err
	}
	defer func() { err = errors.Join(err, files.close()) }()
	p, err := b.newPlan(ctx, c, files)
	if err != nil {
		return cli.OK, err
	}
	if err := p.store(files); err != nil {
		return cli.OK, errLogs(err)
	}
	if b.cfg.RerunUnknown {
		doubted := make([]journal.Run, len(p.doubted))
		for i, e := range p.doubted {
			doubted[i] = e.run
		}
		// It fails while a node is silent. The user has accepted that the jobs may run twice.
		_ = cancelRuns(ctx, c, doubted, "its job runs again", false)
	}
	if code, err = newRunner(p, c, files).run(ctx); err == nil && p.unknown > 0 {
		err = cli.Errorf(cli.Unreachable, hintUnknown, "%s not run again, because an earlier run may go on or have succeeded: %s", jobs(p.unknown), p.doubted[0].doubt)
	}
	return code, err
}

// errLogs returns the error for the user when the directory of results cannot be written.
func errLogs(err error) error {
	return cli.Errorf(cli.Failed, "make room, or give --results another directory", "write the logs: %w", err)
}

// jobs returns "1 job", or n with "jobs".
func jobs(n int) string {
	if n == 1 {
		return "1 job"
	}
	return strconv.Itoa(n) + " jobs"
}
