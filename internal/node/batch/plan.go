package batch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/internal/node/transfer"
)

// A step is what a command does for a job.
type step uint8

const (
	toRun   step = iota
	toAwait      // An earlier command has queued its run, which has not ended.
	toCopy       // It has succeeded as a run, whose output is to be printed.
	toPrint      // It has succeeded, and its logs are to be printed.
)

// isJob reports whether the step ends with the success or the failure of a job.
func (s step) isJob() bool { return s == toRun || s == toAwait }

// A plan says what a command does, given what earlier ones have done. Making it changes no file.
type plan struct {
	*Batch
	before *progress
	lists  listedRuns

	todo     []task // In the order of the list.
	skipped  int    // The jobs that have succeeded before.
	outdated int    // The jobs that had succeeded, and run again because of their files.
	edited   int    // The results of skipped jobs that have changed here.
	pending  int    // The jobs whose runs an earlier command has queued, and that have not ended.
	unknown  int    // The jobs that are skipped because their runs are in doubt.
	doubted  []earlierRun

	openBatches []identity.UUID // The batches in which runs of the list's jobs have not ended, the latest first.
	lastBatch   identity.UUID   // The latest batch that an earlier command has queued, or zero.

	settled  []key                   // The jobs whose runs were found to have succeeded.
	restamps map[key]transfer.Inputs // Inputs whose contents are the same, but whose times have changed.

	checker   *transfer.Checker
	lastWrite time.Time // Of the progress file.
}

// newPlan makes the plan for b. c may be nil, see [ErrNeedsCluster]. files is nil if no job will run.
func (b *Batch) newPlan(ctx context.Context, c remote.Cluster, files *results) (_ *plan, err error) {
	p := &plan{Batch: b, restamps: make(map[key]transfer.Inputs), lastWrite: modTime(filepath.Join(b.cfg.Dir, progressFile))}
	if p.before, err = loadProgress(b.cfg.Dir); err != nil {
		return nil, err
	}
	p.before.ledger.Disregard(b.cfg.Dir, b.ownFiles()...)
	if p.checker = transfer.NewChecker(p.before.ledger); files != nil {
		p.before.ledger.Record = files.recordResult
	}
	if !b.cfg.Again {
		if p.lists, err = p.before.settle(ctx, c); err != nil {
			return nil, err
		}
	}
	for _, t := range b.tasks {
		if p.add(ctx, t); ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	for k, s := range p.before.submitted { // Also those of other lists, before the history drops them.
		if !b.cfg.Again && judge(s.run, p.lists[s.batch]).fate == succeeded {
			p.settled = append(p.settled, k)
		}
	}
	slices.SortFunc(p.openBatches, func(a, b identity.UUID) int { return bytes.Compare(b[:], a[:]) }) // Ids begin with the time.
	p.checker = nil
	return p, p.checkSend()
}

// modTime returns when a file has changed, or the zero time.
func modTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// ownFiles returns the files outside of Dir to which the command writes.
func (b *Batch) ownFiles() (all []fs.FileInfo) {
	if info, err := os.Stat(b.cfg.Joblog); err == nil {
		all = append(all, info)
	}
	for _, w := range []io.Writer{b.cfg.Stdout, b.cfg.Stderr} {
		if f, ok := w.(*os.File); ok {
			if info, err := f.Stat(); err == nil {
				all = append(all, info)
			}
		}
	}
	return all
}

// add adds what is to be done for t.
func (p *plan) add(ctx context.Context, t task) {
	s, isSubmitted := p.before.submitted[t.key]
	switch {
	case p.cfg.Again:
	case p.before.succeeded[t.key] && p.isOutdated(ctx, t):
		p.outdated++
	case p.before.succeeded[t.key]:
		p.skip(t, p.before.unprinted[t.key])
		return
	case isSubmitted:
		p.addSubmitted(t, s)
		return
	}
	p.todo = append(p.todo, t)
}

// addSubmitted adds what is to be done for a job that an earlier command has queued.
func (p *plan) addSubmitted(t task, s submission) {
	e := judge(s.run, p.lists[s.batch])
	if e.isListed && bytes.Compare(s.batch[:], p.lastBatch[:]) > 0 {
		p.lastBatch = s.batch
	}
	if e.fate == inDoubt {
		p.doubted = append(p.doubted, e)
	}
	switch {
	case e.fate == succeeded:
		p.skip(t, atRun)
		return
	case e.fate == goesOn:
		if p.pending++; !p.cfg.Job.Detach {
			t.step = toAwait
			p.todo = append(p.todo, t)
		}
	case e.fate == inDoubt && !p.cfg.RerunUnknown:
		p.unknown++
	default:
		p.todo = append(p.todo, t)
		return
	}
	if e.run.ID != (identity.UUID{}) && !slices.Contains(p.openBatches, s.batch) {
		p.openBatches = append(p.openBatches, s.batch)
	}
}

// skip adds a job that has succeeded, and whose output is at w.
func (p *plan) skip(t task, w whereabouts) {
	p.skipped++
	for _, r := range p.before.results[t.key] {
		p.before.ledger.Hold(t.key, r)
	}
	if p.cfg.Job.Detach || w == printed && !p.cfg.PrintSkipped {
		return
	}
	if t.step = toPrint; p.runOf(t.key) != (identity.UUID{}) && (w == atRun || modTime(p.logPath(t)+".out").IsZero()) {
		t.step = toCopy
	}
	p.todo = append(p.todo, t)
}

// runOf returns the id of the last run of a job, or zero.
func (p *plan) runOf(k key) identity.UUID {
	if s, ok := p.before.submitted[k]; ok {
		return s.run
	}
	return p.before.lastRun[k]
}

// isOutdated reports whether a job that has succeeded must run again because of its files, see B1. A file to send that
// is gone does not count: no new result can come of it.
func (p *plan) isOutdated(ctx context.Context, t task) bool {
	if len(p.cfg.Job.Send)+len(p.cfg.Job.Fetch) == 0 {
		return false
	}
	paths, _ := new(p.job(t)).Plan() // New has seen it succeed.
	edited := 0
	for _, r := range p.before.results[t.key] {
		isGone, isEdited := p.before.ledger.Inspect(r)
		if isGone {
			return true
		} else if isEdited {
			edited++
		}
	}
	var hasChanged bool
	var err error
	if before, ok := p.before.inputs[t.key]; !ok { // The success is from an earlier release.
		if paths.LacksResult() {
			return true
		}
		hasChanged, err = p.checker.IsNewer(ctx, paths, cmp.Or(modTime(p.logPath(t)+".out"), p.lastWrite), p.lastWrite)
	} else {
		var now transfer.Inputs
		now, err = p.checker.Inputs(ctx, paths, before)
		if hasChanged = now.Content != before.Content; err == nil && !hasChanged && now != before {
			p.restamps[t.key] = now
		}
	}
	if err != nil {
		hasChanged = !errors.Is(err, fs.ErrNotExist)
	}
	if !hasChanged {
		p.edited += edited
	}
	return hasChanged
}

// checkSend returns an error if a job that is to run lacks a file to send, see B5.
func (p *plan) checkSend() (first error) {
	if len(p.cfg.Job.Send) == 0 {
		return nil
	}
	count, mayArrive := 0, false
	for _, t := range p.todo {
		if t.step != toRun {
			continue
		}
		paths, _ := new(p.job(t)).Plan() // New has seen it succeed.
		if err := paths.CheckSend(); err != nil && !mayArrive {
			if count++; first == nil {
				first = atLine(p.cfg.Items[t.index], err)
			}
		}
		// With one job at a time, a job may send what an earlier one fetches.
		mayArrive = p.cfg.Jobs == 1 && len(paths.Fetch) > 0
	}
	if count > 1 {
		return fmt.Errorf("%w; %s in all cannot send their files", first, jobs(count))
	}
	return first
}

// store records what making the plan has found out, and forgets the successes of the jobs that run again.
func (p *plan) store(files *results) error {
	again := make(map[key]bool)
	for _, t := range p.todo {
		_, isSubmitted := p.before.submitted[t.key]
		if t.step == toRun && (p.before.succeeded[t.key] || len(p.before.results[t.key]) > 0 || p.cfg.Again && isSubmitted) {
			again[t.key] = true
		}
	}
	if len(again) > 0 {
		if err := files.forget(p.before, again, p.cfg.Again); err != nil {
			return err
		}
	}
	for _, k := range p.settled {
		if err := files.recordSuccess(k, success{output: atRun}); err != nil {
			return err
		}
	}
	for k, in := range p.restamps {
		if err := files.recordInputs(k, in); err != nil {
			return err
		}
	}
	return nil
}
