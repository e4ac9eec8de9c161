package queue

import "time"

const (
	// MaxPrefetch is the largest Prefetch of a [Want].
	// Limit (runs): Prefetched runs of one owner, at a pool or at a Go endpoint: {}. The others stay in the queue.
	MaxPrefetch = 32
	// PrefetchTimeout counts from the sending of the [Exchange] that brought a run.
	// Limit (runs): Wait of a prefetched run for a worker: {}. The run returns to the queue, and uses up no retry.
	PrefetchTimeout = 500 * time.Millisecond
)
