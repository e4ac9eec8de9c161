package remote

import (
	"bufio"
	"context"
	"io"
	"sync"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// A valueReader prints the values of a function for a follower that does not get its log from the start.
//
// What the function has printed may have pushed values out of the log, or out of its tail. The plain output of the run
// still has them. A nil valueReader does nothing.
type valueReader struct {
	view runs.View // That of the follower at its start.
	out  io.Writer

	isDecided bool
	plain     *follower // nil unless it has taken over.
	stop      context.CancelFunc
	reading   sync.WaitGroup
	err       error
}

// takes reports whether f must leave frame to v. The first frame decides whether v takes over.
func (v *valueReader) takes(ctx context.Context, f *follower, frame runs.Frame) bool {
	if v == nil {
		return false
	}
	if tail := v.view.Tail; !v.isDecided && frame.InLog && (tail == nil && f.dropped > 0 || tail != nil && *tail > 0) {
		v.takeOver(ctx, f)
	}
	v.isDecided = true
	return v.plain != nil && frame.Kind == runs.Value
}

func (v *valueReader) takeOver(ctx context.Context, f *follower) {
	v.plain = &follower{cluster: f.cluster, run: f.run, view: v.view, out: bufio.NewWriter(v.out), errOut: io.Discard, skipsResult: true}
	v.plain.view.Logs = false
	ctx, v.stop = context.WithCancel(ctx)
	v.reading.Go(func() { _, v.err = v.plain.follow(ctx) })
}

// wait returns when v has printed all values. Only these then count as missing for f.
func (v *valueReader) wait(ctx context.Context, f *follower) error {
	if v != nil && !v.isDecided && f.dropped > 0 { // The whole log is gone.
		v.takeOver(ctx, f)
	}
	if v == nil || v.plain == nil {
		return nil
	}
	v.reading.Wait()
	f.dropped = v.plain.dropped
	return v.err
}

// close ends v.
func (v *valueReader) close() {
	if v.plain != nil {
		v.stop()
		v.reading.Wait()
	}
}
