package pool

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/process"
)

// This file gives each job what its worker prints for it; see [output.Router].

// beginOutput registers j with the router that passes the output of w to its jobs, just before w gets the call. IsApp
// marks a job that stems from a schedule in a pool's code. Its output may contain any user's data, so users must not
// see it.
func (w *proc) beginOutput(j *job) {
	j.printed = output.Job{ID: j.id, Owner: j.owner, IsApp: isApp(j.owner), Ctx: j.ctx}
	// Only a run, or a caller that watches the output, has a tracker and gets the output live.
	if j.tracker != nil {
		j.printed.To = j.tracker.attempt.OnOutput
	}
	j.getsOutput = true
	// While processes left by such jobs run, output that names no job is withheld. Check whether they have ended. nil
	// says that no such job has just finished.
	w.checkAppLeftovers(nil)
	w.router.Begin(&j.printed)
}

// endOutput stops passing the output of w to j. It may be called twice.
func (w *proc) endOutput(j *job) {
	if j.getsOutput {
		j.getsOutput = false
		// The job stems from a schedule in a pool's code, so it may handle any user's data. If it left processes
		// running, their output must not reach the callers of later jobs. So look for processes that started after j
		// did (startMark), and withhold unattributed output while any remain.
		if j.printed.IsApp {
			w.checkAppLeftovers(new(j.startMark))
		}
		// Output travels through other pipes than the answer. Flush them, or the next job would get the rest.
		w.tree.Sync()
		w.router.End(&j.printed)
	}
}

// checkAppLeftovers tells the output router whether processes still run that were left by jobs of the schedules in a
// pool's code. Their output does not say which job wrote it, and may contain any user's data. So all text that names no
// job is withheld from users until they are gone. began is the start of such a job that just ended, or nil.
func (w *proc) checkAppLeftovers(began *process.Mark) {
	w.appMu.Lock()
	defer w.appMu.Unlock()
	// appMark is the start of the earliest such job whose processes may still run, or nil if there is none.
	if w.appMark = cmp.Or(w.appMark, began); w.appMark == nil {
		return
	}
	// nil exempts no process from the search.
	left, err := w.tree.StartedSince(*w.appMark, nil)
	// After a failed search, the next check decides. A system that never lists processes would hide the text for good.
	isSettled := err == nil || errors.Is(err, errors.ErrUnsupported)
	if isSettled && len(left) == 0 {
		w.appMark = nil
		// Flush their last output while it is still withheld.
		w.tree.Sync()
	}
	w.router.SetAppLeftovers(w.appMark != nil)
}

// stderrTail returns the end of the standard error of w, as far as the caller of its latest job may read it.
func (w *proc) stderrTail() string { return w.router.Quote(&w.stderr) }

// ServeOutput streams to c what the next job of the same caller prints. The caller closes its side of the stream when
// the job is over, and then still gets the buffered rest. ServeOutput serves [jobs.WatchOutput], and ctx is that of the
// endpoint.
func (p *Pool) ServeOutput(ctx context.Context, c *jobs.Watcher) error {
	state, _ := cluster.Current(ctx)
	backlog := output.NewBacklog()
	defer p.Track(state.Peer.Name, state.Peer.UUID, Attempt{OnOutput: backlog.Add}).Close()
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	running, ended := context.WithCancel(ctx)
	defer ended()
	wg.Go(func() {
		defer ended()
		// The caller sends no messages, so this only waits for it to close its side.
		for range c.All(running) {
		}
	})
	for {
		o, ok := backlog.Take(running)
		if !ok {
			return nil
		}
		if err := c.Send(ctx, o); err != nil {
			return err
		}
	}
}

// reportOutput adds the last output of the failed job j to the error that its caller gets. Callers store it in the
// history.
func (p *Pool) reportOutput(j *job) {
	if text := j.printed.Last(); text != "" && p.KeepsHistory() {
		driver.ReportOutput(j.ctx, text)
	}
}
