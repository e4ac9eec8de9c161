package work

import "context"

// Waiting says how the jobs of one name wait for a free worker.
type Waiting struct {
	Name    string // Of the actors that they wait for.
	Jobs    int    // How many wait on this node.
	Ahead   int    // How many jobs came before the oldest of them.
	Busy    int    // How many workers were busy when the oldest began to wait.
	Workers int    // How many workers there were then.
}

type waitingKey struct{}

// OnWaiting returns a ctx for Node.Spread of package cluster, which then calls f once if its job has to wait for a
// worker. f gets the position of that job. It runs on the goroutine of Spread, and must not take long.
func OnWaiting(ctx context.Context, f func(Waiting)) context.Context {
	return context.WithValue(ctx, waitingKey{}, f)
}

// WaitingFunc returns the function that [OnWaiting] has put into ctx, or nil.
func WaitingFunc(ctx context.Context) func(Waiting) {
	f, _ := ctx.Value(waitingKey{}).(func(Waiting))
	return f
}
