package sending

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// Limit (go): Age of the failed messages that `Drain` and `Close` return: {} when the node begins to stop. Older ones are
// only logged and counted.
const maxAge = time.Minute

// A period has the failures of one second.
type period struct {
	began time.Time
	failures
}

// failures counts failed messages, and keeps the first errors.
type failures struct {
	messages int
	total    int // Of errors. One may stand for several messages.
	first    []error
}

func (f *failures) add(more failures) {
	f.messages += more.messages
	f.total += more.total
	f.first = append(f.first, more.first[:min(len(more.first), shutdown.MaxListed-len(f.first))]...)
}

// err returns the failures so far, or nil.
func (f *failures) err() error {
	if f.total == 0 {
		return nil
	}
	return &failedError{f.messages, f.total, slices.Clone(f.first)}
}

type failedError failures

// IsSummary reports whether err is the list of failed messages that a drain or a close returns.
func IsSummary(err error) bool {
	_, ok := err.(*failedError) //nolint:errorlint // An actor may have failed with the wrapped list of another node.
	return ok
}

// Error gives the count, and lists the first failures.
func (e *failedError) Error() string {
	if e.messages == 1 {
		return "a message failed: " + shutdown.List(e.first, e.total)
	}
	return fmt.Sprintf("%d messages failed:\n%s", e.messages, shutdown.List(e.first, e.total))
}

// Unwrap returns the first failures.
func (e *failedError) Unwrap() []error { return e.first }

// fail reports that count messages of b have ended with err. hasRun says that err is the result of their handler.
func (o *Outbox) fail(b *batch, count int, err error, hasRun bool) {
	by, ctx := b.owner, b.carried.Into(context.Background())
	attrs := append(b.attrs(), slog.Int("messages", count), slog.String("error", err.Error()))
	_, isCancel := fault.Cancellation(err)
	isCanceled := by.isCanceled() && (isCancel || fault.IsCancellation(err, by.key.end()))
	if count > 1 {
		err = fmt.Errorf("%d messages: %w", count, err)
	}
	err = fmt.Errorf("send %q to %s: %w", b.endpoint, b.to.String(), err)
	if isCanceled {
		// Log: The nursery or actor that had sent these [messages](actors.md#messages-without-an-answer) was canceled
		// before they had ended.
		o.Node.Cfg.Logger.WarnContext(ctx, "messages canceled", attrs...)
		if by.release != nil {
			by.key.scope.Interrupt()
		}
		if by.key.scope != nil && !errors.Is(by.key.end(), fault.ErrClosed) { // The program has withdrawn them itself.
			return
		}
	} else {
		// Log: A [message](actors.md#messages-without-an-answer) was not delivered, or its handler has failed. It is not
		// sent again.
		o.Node.Cfg.Logger.ErrorContext(ctx, "message failed", attrs...)
		o.Node.Count.FailedMessages.Add(uint64(count))
		if by.release != nil && !by.key.scope.IsSupervised() {
			by.key.scope.Fail(err)
			return
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	counts := !isCanceled
	if o.reportsOnlyDrops {
		counts = !hasRun
	}
	if counts {
		o.keep(failures{count, 1, []error{err}})
	}
}

// keep records f for the stop of the node. o.mu is held.
func (o *Outbox) keep(f failures) {
	if o.isStopping {
		o.all.add(f)
		o.unreported.add(f)
		return
	}
	if len(o.recent) == 0 || time.Since(o.recent[len(o.recent)-1].began) >= time.Second {
		o.recent = append(slices.DeleteFunc(o.recent, period.isOld), period{began: time.Now()})
	}
	o.recent[len(o.recent)-1].add(f)
}

func (p period) isOld() bool { return time.Since(p.began) > maxAge+time.Second }

// BeginStop makes the recent failures, and all later ones, errors of a drain or close. It may be called again.
func (o *Outbox) BeginStop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isStopping = true
	for _, p := range slices.DeleteFunc(o.recent, period.isOld) {
		o.keep(p.failures)
	}
	o.recent = nil
}

// ReportOnlyDrops is [Outbox.BeginStop] for a node that reports only the messages that are dropped from now on. These
// include canceled ones, but not those whose handler has returned an error. It may be called again.
func (o *Outbox) ReportOnlyDrops() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isStopping, o.reportsOnlyDrops = true, true
	o.recent = nil
}

// attrs describe b in the log.
func (b *batch) attrs() []any {
	return []any{slog.String("sender", b.queue.sender.Name), slog.String("actor", b.to.String()), slog.String("endpoint", b.endpoint)}
}

// DrainFailures returns all failures of the stop, or nil.
func (o *Outbox) DrainFailures() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isClosed { // Otherwise Close has caused some of them, and must return them, too.
		o.unreported = failures{}
	}
	return o.all.err()
}

// CloseFailures follows the end of the node's contexts. It waits for the goroutines of the outbox, and returns the
// failures that neither a nursery nor a drain has got.
func (o *Outbox) CloseFailures() error {
	o.running.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unreported.err()
}
