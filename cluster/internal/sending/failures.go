package sending

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/cluster/internal/shutdown"
	"github.com/tandem-actors/tandem/fault"
)

// failures counts failed messages, and keeps the first errors.
type failures struct {
	messages int
	total    int // Of errors. One may stand for several messages.
	first    []error
}

func (f *failures) add(messages int, err error) {
	f.messages += messages
	f.total++
	if len(f.first) < shutdown.MaxListed {
		f.first = append(f.first, err)
	}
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

// fail reports that count messages of b have ended with err.
func (o *Outbox) fail(b *batch, count int, err error) {
	by := b.owner
	attrs := append(b.attrs(), slog.Int("messages", count), slog.String("error", err.Error()))
	if _, isCancel := fault.Cancellation(err); by.isCanceled() && (isCancel || fault.IsCancellation(err, by.key.end())) {
		// Log: The nursery or actor that had sent these [messages](actors.md#messages-without-an-answer) was canceled
		// before they had ended.
		o.Node.Cfg.Logger.Warn("messages canceled", attrs...)
		if by.release != nil {
			by.key.scope.Interrupt()
		}
		return
	}
	// Log: A [message](actors.md#messages-without-an-answer) was not delivered, or its handler has failed. It is not sent
	// again.
	o.Node.Cfg.Logger.Error("message failed", attrs...)
	o.Node.Count.FailedMessages.Add(uint64(count))
	if count > 1 {
		err = fmt.Errorf("%d messages: %w", count, err)
	}
	err = fmt.Errorf("send %q to %s: %w", b.endpoint, b.to.String(), err)
	if by.release != nil && !by.key.scope.IsSupervised() {
		by.key.scope.Fail(err)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all.add(count, err)
	o.unreported.add(count, err)
}

// attrs describe b in the log.
func (b *batch) attrs() []any {
	return []any{slog.String("sender", b.queue.sender.Name), slog.String("actor", b.to.String()), slog.String("endpoint", b.endpoint)}
}

// DrainFailures returns all failures that no nursery has got, or nil.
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
