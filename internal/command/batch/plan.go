package batch

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/command/transfer"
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
	before  *progress
	lists   listedRuns
	missing map[key]bool // The jobs whose starts were interrupted, and have left no run.
	sameID  map[key]bool // Those of them that keep the ids of their runs. The others have waited for late starts.

	todo      []task // In the order of the list.
	skipped   int    // The jobs that have succeeded before.
	outdated  int    // The jobs that had succeeded, and must run again.
	why       string // Why the first of them does.
	edited    int    // The results of skipped jobs that have changed here.
	pending   int    // The jobs whose runs an earlier command has queued, and that have not ended.
	unknown   int    // The jobs that are skipped because their runs are in doubt.
	doubted   []earlierRun
	isChained bool // Jobs need the results of earlier ones, so they run one at a time.

	openBatches []identity.UUID // The batches in which runs of the list's jobs have not ended, the latest first.
	lastBatch   identity.UUID   // The latest batch that an earlier command has queued, or zero.

	followed []key                   // The jobs whose runs others have repeated, or that the cluster has confirmed only now.
	settled  []key                   // The jobs whose runs were found to have succeeded.
	adopted  []key                   // The jobs with files whose successes lack details; see progress_gaps.go.
	restamps map[key]transfer.Inputs // Inputs that are not recorded as they are now, but count as the same.

	checker   *transfer.Checker
	lastWrite time.Time // Of the progress file.
}

// newPlan makes the plan for b. c may be nil, see [ErrNeedsCluster]. files is nil if no job will run.
func (b *Batch) newPlan(ctx context.Context, c remote.Cluster, files *results) (_ *plan, err error) {
	p := &plan{Batch: b, restamps: make(map[key]transfer.Inputs), lastWrite: modTime(filepath.Join(b.cfg.Dir, progressFile))}
	if p.before, err = loadProgress(b.cfg.Dir); err != nil {
		return nil, err
	}
	p.before.fetchLog.Disregard(transfer.Own{Files: b.ownFiles(), Dir: b.cfg.Dir, Names: ownNames()})
	p.checker = transfer.NewChecker(p.before.fetchLog)
	if files != nil {
		p.before.fetchLog.Record = files.recordResult
	}
	if !b.cfg.Again && !b.isOffline {
		if err := p.askCluster(ctx, c, files != nil); err != nil {
			return nil, err
		}
	}
	for _, t := range b.tasks {
		p.add(ctx, t)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	for k, s := range p.before.submitted { // Also those of other lists, before the history drops them.
		if !b.cfg.Again && judge(s.run, p.lists[s.batch]).fate == succeeded {
			p.settled = append(p.settled, k)
		}
	}
	slices.SortFunc(p.openBatches, func(a, b identity.UUID) int { return bytes.Compare(b[:], a[:]) }) // Ids begin with the time.
	for k, end := range p.before.ended {
		p.before.fetchLog.EndedAt(k, end)
	}
	p.isChained, p.checker = p.checker.IsChained, nil
	return p, p.checkFiles()
}

// modTime returns when a file has changed, or the zero time.
func modTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// ownFiles returns the files of the command that are outside of Dir.
func (b *Batch) ownFiles() (all []fs.FileInfo) {
	if b.cfg.List != nil {
		all = append(all, b.cfg.List)
	}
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
	p.adoptSuccess(t.key)
	resumes := !p.cfg.Again
	switch {
	case resumes && p.before.succeeded[t.key]:
		why := p.whyAgain(ctx, t)
		if why == "" {
			p.skip(t, p.before.unprinted[t.key])
			return
		}
		p.outdated, p.why = p.outdated+1, cmp.Or(p.why, fmt.Sprintf("for line %d, %s", p.cfg.Items[t.index].Line, why))
	case resumes && isSubmitted:
		p.addSubmitted(t, s)
		return
	}
	p.checker.Renew(p.before.results[t.key])
	p.todo = append(p.todo, t)
}

// addSubmitted adds what is to be done for a job that an earlier command has queued.
func (p *plan) addSubmitted(t task, s submission) {
	e := judge(s.run, p.lists[s.batch])
	if e.isListed && !s.isAlone() {
		p.noteBatch(s.batch)
	}
	if p.missing[t.key] {
		p.todo = append(p.todo, t)
		if !slices.Contains(p.openBatches, s.batch) {
			p.openBatches = append(p.openBatches, s.batch)
		}
		return
	}
	if e.fate == inDoubt {
		p.doubted = append(p.doubted, e)
	}
	switch {
	case e.fate == succeeded:
		p.skip(t, atRun)
		return
	case e.fate == goesOn:
		p.pending++
		if !p.cfg.Job.Detach {
			t.step = toAwait
			p.todo = append(p.todo, t)
		}
	case e.fate == inDoubt && !p.cfg.RerunUnknown:
		p.unknown++
	default:
		p.todo = append(p.todo, t)
		return
	}
	if e.run.ID != (identity.UUID{}) && !s.isAlone() && !slices.Contains(p.openBatches, s.batch) {
		p.openBatches = append(p.openBatches, s.batch)
	}
}

func (p *plan) noteBatch(id identity.UUID) {
	if bytes.Compare(id[:], p.lastBatch[:]) > 0 {
		p.lastBatch = id
	}
}

// skip adds a job that has succeeded, and whose output is at w.
func (p *plan) skip(t task, w whereabouts) {
	p.skipped++
	if s := p.before.lastRun[t.key]; !s.isAlone() {
		p.noteBatch(s.batch)
	}
	for _, r := range p.before.results[t.key] {
		p.before.fetchLog.Hold(t.key, r)
	}
	if p.cfg.Job.Detach || w == printed && !p.cfg.PrintSkipped {
		return
	}
	t.step = toPrint
	if p.runOf(t.key) != (identity.UUID{}) && (w == atRun || modTime(p.logPath(t)+".out").IsZero()) {
		t.step = toCopy
	}
	p.todo = append(p.todo, t)
}

// runOf returns the id of the last run of a job, or zero.
func (p *plan) runOf(k key) identity.UUID {
	if s, ok := p.before.submitted[k]; ok {
		return s.run
	}
	return p.before.lastRun[k].run
}

func (p *plan) hasFiles() bool { return len(p.cfg.Job.Send)+len(p.cfg.Job.Fetch) > 0 }

// rowOf returns a hash of the line of t, or zero if its job sends nothing. A list among the files to send does not
// count as a whole, but the job may look up its own line there.
func (p *plan) rowOf(t task) key {
	if len(p.cfg.Job.Send) == 0 {
		return key{}
	}
	return hash([]string{p.cfg.Items[t.index].Text})
}

// paths returns where the files of t are.
func (p *plan) paths(t task) *transfer.Plan {
	paths, _ := new(p.job(t)).Plan() // New has seen it succeed.
	return paths
}

// whyAgain says why a job that has succeeded must run again, or returns "". See B1 and B2.
func (p *plan) whyAgain(ctx context.Context, t task) string {
	if p.before.unprinted[t.key] == inLogs && p.runOf(t.key) == (identity.UUID{}) && modTime(p.logPath(t)+".out").IsZero() {
		return "the output was never printed, and its log is gone"
	}
	if !p.hasFiles() {
		return ""
	}
	const gone, changed = "the result %q is gone", "the files to send have changed, most recently %q"
	paths, edited := p.paths(t), 0
	for _, r := range p.before.results[t.key] {
		if isGone, isEdited := p.checker.Inspect(paths, r); isGone {
			return fmt.Sprintf(gone, r.Path)
		} else if isEdited {
			edited++
		}
	}
	if row, ok := p.before.rows[t.key]; ok && row != p.rowOf(t) {
		return "the line has changed"
	}
	before, hasInputs := p.before.inputs[t.key]
	if end := p.before.ended[t.key]; !end.IsZero() {
		if pattern := p.checker.Lacking(paths); pattern != "" {
			return fmt.Sprintf(gone, pattern)
		}
		if path := p.checker.Newer(ctx, paths, cmp.Or(modTime(p.logPath(t)+".out"), end), end); path != "" && !hasInputs {
			return fmt.Sprintf(changed, path)
		}
	}
	path, now := p.checker.Changed(ctx, paths, before)
	if path != "" {
		return fmt.Sprintf(changed, path)
	}
	p.edited += edited
	if now != before {
		p.restamps[t.key] = now
	}
	return ""
}

// checkFiles returns an error if the local files of a job that is to run cannot work, see B5.
func (p *plan) checkFiles() (first error) {
	count := 0
	for i, t := range p.todo {
		if t.step != toRun || !p.hasFiles() {
			continue
		}
		// With one job at a time, a job may send what an earlier one fetches.
		err := p.paths(t).Check(func(path string) bool {
			for j := i - 1; j >= 0 && p.cfg.Jobs == 1 && first == nil; j-- {
				if p.todo[j].step == toRun && p.paths(p.todo[j]).Fetches(path) {
					return true
				}
			}
			return false
		})
		if err != nil {
			count++
			if first == nil {
				first = atLine(p.cfg.Items[t.index], err)
			}
		}
	}
	if count > 1 {
		return fmt.Errorf("%w; %s in all cannot begin", first, jobs(count))
	}
	return first
}

// store records what making the plan has found out, and forgets the successes of the jobs that run again.
func (p *plan) store(files *results) error {
	for _, k := range p.adopted {
		if err := files.recordEnd(k, p.lastWrite); err != nil {
			return err
		}
	}
	again := make(map[key]bool)
	for _, t := range p.todo {
		_, isSubmitted := p.before.submitted[t.key]
		hasOutcome := p.before.succeeded[t.key] || len(p.before.results[t.key]) > 0
		replacesRun := p.cfg.Again && isSubmitted
		if t.step == toRun && (hasOutcome || replacesRun) {
			again[t.key] = true
		}
	}
	if len(again) > 0 {
		if err := files.forget(p.before, again, p.cfg.Again); err != nil {
			return err
		}
	}
	for _, k := range p.followed {
		if err := files.recordSubmission(k, p.before.submitted[k]); err != nil {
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
