package manager

import (
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
)

// A follower applies to a run what its slot says about the handler.
type follower struct {
	m    *Manager
	r    *run
	spec *job.Spec

	// The manager's lock guards what follows.
	timers    []*time.Timer
	isStopped bool
}

// Begun starts the timers that count from the begin of the handler.
func (f *follower) Begun() {
	m, r := f.m, f.r
	m.mu.Lock()
	defer m.mu.Unlock()
	r.taken = time.Now()
	if f.isStopped || r.ctx.Err() != nil { // A short handler on another node has returned before its begin is reported.
		return
	}
	if !r.inGo.IsTask { // A function may still refuse its argument. A task reports its start.
		f.timers = append(f.timers, time.AfterFunc(refusalTimeout, f.markBegun))
	}
	if r.waitsAtActor() {
		f.timers = append(f.timers, time.AfterFunc(timeoutOf(f.spec), func() { r.stop(timeoutCause(f.spec)) }))
	}
}

func (f *follower) markBegun() {
	if f.r.ctx.Err() == nil {
		f.m.begin(f.r)
	}
}

// Progressed sets the progress of the run.
func (f *follower) Progressed(p attempt.Progress) {
	f.m.setProgress(f.r, pool.ProgressOf(worker.Progress(p)))
}

// Expired ends the lease of the run.
func (f *follower) Expired() {
	if f.r.guard != nil {
		f.r.guard.Expire()
	}
}

// stop stops the timers, because the call has returned.
func (f *follower) stop() {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.isStopped = true
	for _, timer := range f.timers {
		timer.Stop()
	}
}
