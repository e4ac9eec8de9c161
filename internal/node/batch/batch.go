// Package batch runs one job for each line of a list, for node exec --each. It follows the conventions of GNU parallel.
//
// A job is known by a key: the hash of all that it is told to do. A directory of results records the keys of the jobs
// that have succeeded, so the same command again skips exactly these, however the list was edited meanwhile.
package batch

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/remote"
)

// A Config describes a batch. If its template has Detach, the jobs are queued as runs, and nothing waits for them.
type Config struct {
	Template
	Items     []Item
	Jobs      int  // The most jobs at once. If zero, as many as keep all workers busy.
	KeepOrder bool // Print the outputs in the order of the list.
	Halt      Halt
	Dir       string // The directory of results.
	Joblog    string // The path of the job log. If empty, it is in Dir.
	Again     bool   // Also run the jobs that have succeeded.
	// RerunUnknown also runs the jobs whose earlier runs may go on, or may have succeeded.
	RerunUnknown bool

	Stdout, Stderr io.Writer
}

// A Batch is a list of jobs that are ready to run.
type Batch struct {
	cfg   Config
	tasks []task // One for each item.
}

// A task is a job before its template is filled, which takes less memory.
type task struct {
	index int // In Config.Items.
	key   key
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
		k := keyOf(&job)
		if seen[k]++; seen[k] > 1 { // Each copy of a line is a job of its own.
			k = hash([]string{string(k[:]), strconv.Itoa(int(seen[k]))})
		}
		b.tasks[i] = task{i, k}
	}
	return b, nil
}

// job returns the job of t.
func (b *Batch) job(t task) remote.Job {
	job, _ := b.cfg.jobFor(b.cfg.Items[t.index], t.index) // New has seen it succeed.
	return job
}

// DryRun prints the command of each job that has not succeeded yet.
func (b *Batch) DryRun() error {
	var done progress
	if !b.cfg.Again {
		var err error
		if done, err = loadProgress(b.cfg.Dir); err != nil {
			return err
		}
	}
	out, skipped := bufio.NewWriter(b.cfg.Stdout), 0
	for _, t := range b.tasks {
		if done.succeeded[t.key] {
			skipped++
			continue
		}
		fmt.Fprintln(out, "node exec", b.cfg.describe(new(b.job(t))))
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if skipped > 0 {
		fmt.Fprintf(b.cfg.Stderr, "%s would be skipped; --again runs all\n", jobs(skipped))
	}
	return nil
}

// Run runs the jobs on c, and prints a summary. When ctx is done, it cancels them as one cancel, and waits for their
// end. code is the exit code for the jobs that have failed, and err is a failure of the batch itself.
func (b *Batch) Run(ctx context.Context, c remote.Cluster) (code cli.Code, err error) {
	files, err := openResults(b.cfg.Dir, b.cfg.Joblog, b.cfg.Again)
	if err != nil {
		return cli.OK, err
	}
	defer func() { err = errors.Join(err, files.close()) }()
	done, err := loadProgress(b.cfg.Dir)
	if err != nil {
		return cli.OK, err
	}
	r := newRunner(b, c, files)
	earlier, err := done.settle(ctx, c, files)
	if err != nil {
		return cli.OK, err
	}
	var unknown []earlierRun
	for _, t := range b.tasks {
		s, e := done.submitted[t.key], earlier[t.key]
		if e.isListed && bytes.Compare(s.batch[:], r.earlier[:]) > 0 { // Ids begin with the time.
			r.earlier = s.batch
		}
		switch {
		case done.succeeded[t.key]:
			r.skipped++
		case e.fate == goesOn:
			r.pending++
		case e.fate == inDoubt && !b.cfg.RerunUnknown:
			r.unknown, unknown = r.unknown+1, append(unknown, e)
		case e.fate == inDoubt:
			r.todo, unknown = append(r.todo, t), append(unknown, e)
		default:
			r.todo = append(r.todo, t)
		}
	}
	if b.cfg.RerunUnknown {
		cancelEarlier(ctx, c, unknown)
	}
	if code, err = r.run(ctx); err == nil && r.unknown > 0 {
		err = cli.Errorf(cli.Unreachable, hintUnknown, "%s not run again, because an earlier run may go on or have succeeded: %s", jobs(r.unknown), unknown[0].doubt)
	}
	return code, err
}

// jobs returns "1 job", or n with "jobs".
func jobs(n int) string {
	if n == 1 {
		return "1 job"
	}
	return strconv.Itoa(n) + " jobs"
}
