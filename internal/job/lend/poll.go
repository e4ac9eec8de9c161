package lend

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// pollLasts is how long a poll counts as a wait. The next one begins another.
	pollLasts = time.Minute
	// maxPolls is for how many polled runs a job waits at once. The others follow when these are over.
	maxPolls = 16
	// pollYields is after how long without a poll a run makes room for others. The job may never poll its end.
	pollYields = time.Second
)

// A poll is the wait for a polled run.
type poll struct {
	stop    context.CancelFunc
	askedAt time.Time // When the job last asked.
	wait    *Wait     // Nil until it is recorded.
}

// Poll records that the job keeps polling a run, which counts as waiting for the run. The wait closes after pollLasts,
// at EndPoll, or when life is done. Poll returns nil if the job cannot lend, already waits for this run, or polls too
// many. A recorded wait lets the run borrow the job's place in its pool; without a Table, the job cannot lend that.
func (j *Waiter) Poll(life context.Context, work Work, c Client) *Wait {
	ctx, stop := context.WithTimeout(life, pollLasts)
	if j.Table == nil || !j.addPoll(work.ID, work.QueuedBy != "", stop) {
		stop()
		return nil
	}
	work.IsPolled = true
	w := j.Wait(work, c)
	w.change(func() { j.polls[work.ID].wait = w })
	context.AfterFunc(ctx, func() {
		w.Close()
		w.change(func() { delete(j.polls, work.ID) })
	})
	return w
}

// addPoll records that the job polls a run, which counts as waiting for it when deadlocks are detected. It reports
// whether the run is new and within the limit of maxPolls. stop ends the recorded wait. A job may never poll a run
// again, so at the limit, addPoll makes room by ending the waits for runs that were not polled for pollYields.
func (j *Waiter) addPoll(run identity.UUID, isQueued bool, stop context.CancelFunc) bool {
	j.Table.mu.Lock()
	defer j.Table.mu.Unlock()
	if p := j.polls[run]; p != nil {
		p.askedAt = time.Now()
		if isQueued && p.wait != nil && p.wait.workHasBegun { // The run has returned, so the next poll lends anew.
			p.stop()
		}
		return false
	}
	if len(j.polls) >= maxPolls {
		for _, p := range j.polls {
			if time.Since(p.askedAt) >= pollYields {
				// The entry is removed asynchronously, so only a later poll finds room.
				p.stop()
			}
		}
		return false
	}
	if j.polls == nil {
		j.polls = map[identity.UUID]*poll{}
	}
	j.polls[run] = &poll{stop: stop, askedAt: time.Now()}
	return true
}

// EndPoll records that the job no longer waits for a run whose state it kept polling. Such waits are tracked in j.Table
// to detect deadlocks, so there is nothing to do without a table.
func (j *Waiter) EndPoll(run identity.UUID) {
	if j.Table == nil {
		return
	}
	j.Table.mu.Lock()
	defer j.Table.mu.Unlock()
	if p := j.polls[run]; p != nil {
		p.stop()
	}
}
