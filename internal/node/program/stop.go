package program

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// This file has the steps in which the sources stop, in their order.

// lastWait is how long tasks may take to end after their node has closed.
const lastWait = time.Second

// beginStop cancels the tasks. From now on, what node loses makes the stop a failure.
func (s *sources) beginStop(node *cluster.Node, deadline time.Time) {
	node.Internal(door.Key{}).BeginProgramStop(deadline)
	s.mu.Lock()
	s.deadline = deadline
	s.mu.Unlock()
	s.endAccepting(runner.ErrStopping)
}

// beforeDrain stops the sources, and waits for them for half of the time that ctx has left. The rest is for the node.
func (s *sources) beforeDrain(ctx context.Context, node *cluster.Node) {
	deadline, _ := ctx.Deadline() // A drain always has one.
	s.beginStop(node, deadline)
	isInTime := s.await(ctx.Done(), time.Until(deadline)/2, func(t *task) bool { return t.singletons == 0 })
	if !isInTime && ctx.Err() == nil {
		// Log: They have used up their half of `$TANDEM_LIMITS_DRAIN_GRACE`. The requests are cut off, and the node drains.
		s.log.Warn("requests or tasks of the service still run")
		s.endFinishing(runner.ErrStopping)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.tasks { // Now, because a singleton may return during the drain.
		t.outlasts = t.outlasts || t.singletons > 0
	}
}

// beforeClose ends the ctx of the setup. If the drain has left time, the tasks that have run a singleton can first
// finish their other work. node is nil if the setup has not begun.
func (s *sources) beforeClose(node *cluster.Node, abort <-chan struct{}) {
	defer s.endLife(runner.ErrStopping)
	if node == nil {
		return
	}
	s.mu.Lock()
	deadline := s.deadline
	s.mu.Unlock()
	if deadline.IsZero() { // There was no drain.
		s.beginStop(node, time.Now())
		return
	}
	outlasts := func(t *task) bool { return t.outlasts }
	if left := time.Until(deadline); left > 0 && s.hasTask(outlasts) {
		node.Internal(door.Key{}).AwaitTasks()
		s.endHandingOver(runner.ErrStopping)
		s.await(abort, left, outlasts)
	}
}

// afterClose runs the cleanups. It first abandons the tasks that ignore their cancel.
func (s *sources) afterClose() {
	if !s.await(nil, lastWait, func(*task) bool { return true }) {
		// Log: They still run after the node has closed, and the exit code is 1. Each must return when its `ctx` is done.
		s.log.Error("requests or tasks of the service were abandoned")
		s.fail(errors.New("the setup, a task of service.Go or a handler of service.HTTP has not ended; each must return when its ctx is done"))
	}
	s.cleanUp()
}

// await waits until no task counts. It returns false if timeout passes or stop is closed first. It calls counts under s.mu.
func (s *sources) await(stop <-chan struct{}, timeout time.Duration, counts func(*task) bool) bool {
	for expired := time.After(timeout); s.hasTask(counts); {
		select {
		case <-s.changed:
		case <-stop:
			return false
		case <-expired:
			return false
		}
	}
	return true
}

func (s *sources) hasTask(counts func(*task) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.tasks {
		if counts(t) {
			return true
		}
	}
	return false
}
