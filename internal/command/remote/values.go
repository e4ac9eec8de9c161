package remote

import (
	"bufio"
	"context"
	"io"
	"sync"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// A valueReader prints the values of a function for a follower that may not get its whole log.
//
// What the function prints can push values out of the log, or out of its tail. The plain output of the run still has
// them. A nil valueReader does nothing.
type valueReader struct {
	view runs.View // That of the follower before its first frame of the log.
	out  io.Writer

	dropped   uint64 // How many values the follower has missed until then.
	isDecided bool
	plain     *follower // nil unless it has taken over.
	stop      context.CancelFunc
	reading   sync.WaitGroup
	err       error
}

// takes reports whether f must leave frame to v.
func (v *valueReader) takes(ctx context.Context, f *follower, frame runs.Frame) bool {
	if v == nil {
		return false
	}
	if !v.isDecided {
		v.decide(ctx, f, frame)
	}
	return v.plain != nil && frame.Kind == runs.Value
}

// decide tracks the position of f in the plain output. At the first frame of the log, it decides whether v takes over
// from that position.
func (v *valueReader) decide(ctx context.Context, f *follower, frame runs.Frame) {
	// A reader of the plain output skips a lost attempt, so f prints what that has saved.
	if v.view.Attempt == 0 && frame.Seq <= runs.FramesBefore(&f.run) && isAfterLoss(&f.run) {
		v.view.After, v.view.Tail = frame.Seq, nil
		return
	}
	if !frame.InLog {
		v.view.After, v.view.Tail = frame.Seq, nil
		v.dropped = f.dropped
		return
	}
	v.isDecided = true
	if v.isNeededBy(f) {
		v.takeOver(ctx, f)
	}
}

// isNeededBy reports whether f has missed a part of the log, or may fall behind a function that goes on printing.
func (v *valueReader) isNeededBy(f *follower) bool {
	if v.view.NoFollow && f.run.IsSilent() { // Only readers of the log get what a silent node has saved.
		return false
	}
	if v.view.Tail != nil {
		return *v.view.Tail > 0
	}
	return f.dropped > v.dropped || !v.view.NoFollow && !f.run.IsOver()
}

// takeOver starts a second follower, which prints the values from the plain output, while f goes on with the log.
func (v *valueReader) takeOver(ctx context.Context, f *follower) {
	_ = f.out.Flush() // Earlier values come first. The next Flush returns the error, too.
	v.plain = &follower{cluster: f.cluster, run: f.run, view: v.view, out: bufio.NewWriter(v.out), errOut: io.Discard, dropped: v.dropped, skipsResult: true}
	v.plain.view.Logs = false
	ctx, v.stop = context.WithCancel(ctx)
	v.reading.Go(func() { _, v.err = v.plain.follow(ctx) })
}

// wait returns when v has printed all values. Only these then count as missing for f.
func (v *valueReader) wait(ctx context.Context, f *follower) error {
	if v != nil && !v.isDecided && f.dropped > v.dropped { // The whole log is gone.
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
