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
)

// Poll is [Waiter.Wait] for a run whose state the job keeps asking for. The wait closes by itself, at the latest when
// life is done. Poll returns nil if it adds no wait.
func (j *Waiter) Poll(life context.Context, work Work, c Client) *Wait {
	ctx, stop := context.WithTimeout(life, pollLasts)
	if j.Table == nil || !j.addPoll(work.ID, stop) {
		stop()
		return nil
	}
	work.IsPolled = true
	w := j.Wait(work, c)
	context.AfterFunc(ctx, func() {
		w.Close()
		w.change(func() { delete(j.polls, work.ID) })
	})
	return w
}

// addPoll records a polled run, and reports whether that is new and within the limit.
func (j *Waiter) addPoll(run identity.UUID, stop context.CancelFunc) bool {
	j.Table.mu.Lock()
	defer j.Table.mu.Unlock()
	if j.polls[run] != nil || len(j.polls) >= maxPolls {
		return false
	}
	if j.polls == nil {
		j.polls = map[identity.UUID]context.CancelFunc{}
	}
	j.polls[run] = stop
	return true
}

// EndPoll ends the wait for a polled run, if there is one.
func (j *Waiter) EndPoll(run identity.UUID) {
	if j.Table == nil {
		return
	}
	j.Table.mu.Lock()
	defer j.Table.mu.Unlock()
	if stop := j.polls[run]; stop != nil {
		stop()
	}
}
