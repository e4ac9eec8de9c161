package runapi

import "context"

// A Recorder takes the place of the cluster in a unit test.
type Recorder interface {
	// For returns the backend for one request. options is its *cluster.RunOptions, which may be nil.
	For(options any) Backend
}

// RecorderKey is the context key of a Recorder.
type RecorderKey struct{}

// RecorderOf returns the Recorder in ctx, or else b if that is one, or else nil.
func RecorderOf(ctx context.Context, b Backend) Recorder {
	if r, ok := ctx.Value(RecorderKey{}).(Recorder); ok {
		return r
	}
	r, _ := b.(Recorder)
	return r
}
