package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// forceTimeout is how long the parts may take to end after the grace period.
const forceTimeout = 250 * time.Millisecond

// A part is a component of the registrar that has to be stopped. close stops it gracefully until ctx is done, and
// then immediately.
type part struct {
	name  string
	close func(ctx context.Context) error
}

// parts returns the parts that have started, the last one first.
func (r *registrar) parts() (parts []part) {
	if r.http != nil {
		parts = append(parts, part{"http", r.http.Close})
	} else if r.listener != nil {
		// The start failed before the HTTP server took over the listener.
		parts = append(parts, part{"http", func(context.Context) error { return r.listener.Close() }})
	}
	if r.copies != nil && r.copies.stop != nil {
		parts = append(parts, part{"row of the copy", r.copies.close})
	}
	if r.fitness != nil {
		parts = append(parts, part{"fitness", func(context.Context) error { r.fitness.close(); return nil }})
	}
	if r.node != nil {
		parts = append(parts, part{"node of the dashboard", func(context.Context) error { r.node.close(); return nil }})
	}
	if r.shared != nil {
		parts = append(parts, part{"voter", r.shared.close})
	}
	if r.data != nil {
		parts = append(parts, part{"nats service", r.closeService})
	}
	if r.staying != nil {
		parts = append(parts, part{"notices of nodes that stop", func(context.Context) error { r.staying.Close(); return nil }})
	}
	if r.stopMesh != nil {
		parts = append(parts, part{"links to other nats servers", func(context.Context) error { r.stopMesh(); return nil }})
	}
	if r.voter != nil {
		parts = append(parts, part{"voter", func(context.Context) error { r.stopVoter(); return nil }})
	}
	if r.discovery != nil {
		parts = append(parts, part{"discovery", r.discovery.Close})
	}
	if r.ring != nil {
		parts = append(parts, part{"membership", r.ring.Close})
	}
	if r.bus != nil {
		parts = append(parts, part{"nats connection", func(ctx context.Context) error { return r.closeBus(ctx, r.bus) }})
	}
	if r.broker != nil {
		parts = append(parts, part{"nats server", func(ctx context.Context) error { r.broker.Drain(ctx); return r.broker.Close() }})
	}
	if r.fitness != nil { // It comes late, because the disk may hang.
		parts = append(parts, part{"probe of the disk", func(context.Context) error { r.fitness.disk.Close(); return nil }})
	}
	if r.stateLock != nil {
		parts = append(parts, part{"state directory", func(context.Context) error { r.leaveRecord(); return r.stateLock.Close() }})
	}
	return parts
}

// closeService ends the API over NATS, the collection of events, and the history. Parts that never started are nil.
func (r *registrar) closeService(ctx context.Context) error {
	_, _ = r.stallHistoryQuestions(ctx) // It lasts until r.bus closes. The stop must go on without it, too.
	// r.data is the NATS connection of these parts. Its guard checks incoming requests, and closes after it.
	if r.data.guard != nil {
		defer r.data.guard.Close()
	}
	if r.machines != nil {
		r.machines.Stop()
		// The goroutine that records connected machines may be blocked in the history, so wait for it only after that
		// is closed.
		defer r.machines.Wait()
	}
	if r.stopLocator != nil {
		r.stopLocator()
	}
	if r.stopService != nil {
		r.stopService()
	}
	if r.stopBatches != nil {
		r.stopBatches()
	}
	if r.clocks != nil {
		r.clocks.Close()
	}
	if r.journal != nil {
		r.journal.Close()
	}
	var err error
	// The history confirms its last writes over the bus, so it closes first.
	if r.history != nil {
		err = r.history.Close()
		// The file may now be handed over to a successor.
		r.isHistoryClosed.Store(true)
	}
	return errors.Join(err, r.closeBus(ctx, r.data))
}

// A flushCloser is what closeBus needs of a bus.
type flushCloser interface {
	Flush(ctx context.Context) error
	Close() error
}

// closeBus closes a connection to NATS. Close alone waits only a second for the last messages to arrive. An embedded
// server (r.broker) is known to be alive, even if the process is slow, so closeBus first flushes to it for as long as
// ctx allows.
func (r *registrar) closeBus(ctx context.Context, bus flushCloser) error {
	if r.broker != nil && bus.Flush(ctx) == nil {
		_ = bus.Close() // It fails only if it cannot flush, and nothing is left to flush.
		return nil
	}
	return bus.Close()
}

// stopParts ends parts, one after the other. When the grace is over, or abort is closed, they have to
// end at once. Parts that do not are abandoned, since the process is about to end; the error
// names them.
func stopParts(parts []part, grace time.Duration, abort <-chan struct{}) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), grace, fmt.Errorf("the grace of %v is over", grace))
	defer cancel()
	late := time.NewTimer(grace + forceTimeout)
	defer late.Stop()
	ended := make(chan error, len(parts)) // The buffer holds all results, because late ones are never received.
	go func() {
		for _, p := range parts {
			ended <- p.end(ctx)
		}
	}()
	var errs []error
	for len(errs) < len(parts) {
		select {
		case err := <-ended:
			errs = append(errs, err)
		case <-abort:
			// A closed channel would be selected again and again.
			abort = nil
			cancel()
			late.Reset(forceTimeout)
		case <-late.C:
			// The error needs the cause of ctx. Its deadline is over, but a busy machine may fire that timer late.
			<-ctx.Done()
			return errors.Join(append(errs, fmt.Errorf("%s did not end: %w", partNames(parts[len(errs):]), context.Cause(ctx)))...)
		}
	}
	return errors.Join(errs...)
}

// end stops p within half of the remaining time, since others follow.
func (p part) end(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		half := time.Until(deadline) / 2
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, half, fmt.Errorf("it did not end within %v", half.Round(time.Millisecond)))
		defer cancel()
	}
	return p.close(ctx)
}

func partNames(parts []part) string {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	return strings.Join(names, ", ")
}
