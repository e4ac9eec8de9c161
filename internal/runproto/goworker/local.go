package goworker

import "context"

// A LocalSlot is what [SlotEndpoint] serves, without the stream. Only Serve blocks. The Slot of package engine is one.
type LocalSlot interface {
	// Serve waits for the grant, and passes new reports to send, until ctx is done or the node closes.
	Serve(ctx context.Context, send func(Report) error) error
	// Apply carries out an order.
	Apply(Order)
	// Report returns the current state.
	Report() Report
	// Close follows Serve and the last Apply.
	Close()
}
