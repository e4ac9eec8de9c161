package engine

import "sync/atomic"

// A latch is a channel that is closed once, and is made when it is first used. The latches of an actor are not used
// before its end, and their channels would be a third of an idle actor. The zero latch is ready.
type latch struct{ made atomic.Pointer[chan struct{}] }

// get returns the channel.
func (l *latch) get() chan struct{} {
	if l.made.Load() == nil {
		l.made.CompareAndSwap(nil, new(make(chan struct{})))
	}
	return *l.made.Load()
}
