package worker

import (
	"context"
	"sync"
	"time"
)

// signalPoll is how often a worker looks for signals, besides at the end of each job.
const signalPoll = 500 * time.Millisecond

// A signalWatch finds out whether the program has caught SIGTERM or SIGINT. Its jobs may then return early, so the worker
// reports none of them as a success, and retires. A nil signalWatch sees no signals.
type signalWatch struct {
	conn   *Conn
	retire sync.Once
}

// check returns the name of a signal that has arrived, or "".
func (w *signalWatch) check() string {
	if w == nil {
		return ""
	}
	name := trapped()
	if name != "" {
		w.retire.Do(func() { _ = w.conn.Write(&Frame{Kind: KindRetire, Reason: "it has got " + name}) }) // If this fails, the node is gone.
	}
	return name
}

// poll checks until ctx is done, so that an idle worker retires before it gets another job.
func (w *signalWatch) poll(ctx context.Context) {
	if w == nil {
		return
	}
	ticker := time.NewTicker(signalPoll)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			w.check()
		case <-ctx.Done():
			return
		}
	}
}
