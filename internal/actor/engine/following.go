package engine

// This file ties the subscriptions to topics that a term makes for its own work to its life. Those of its endpoints
// belong to their callers instead.
//
// Such a subscription lasts until the term is canceled, because the last calls may need its values. But its loop may hold
// a KeepAlive, for which the end of the term would wait forever. So it ends sooner if only holds are left.

// A following is the state of these subscriptions. The mutex of the term guards it.
type following struct {
	open    int           // How many there are.
	ends    chan struct{} // Closed when they are to end.
	isEnded bool
}

// isOpen reports whether there is a subscription. f may be nil.
func (f *following) isOpen() bool { return f != nil && f.open > 0 }

// Follow counts a subscription of the term's own work until [Term.Unfollow]. The subscription must end when ends is closed.
func (t *Term) Follow() (ends <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.following == nil {
		t.following = &following{ends: make(chan struct{})}
	}
	t.following.open++
	t.endSubscriptionsIfHeld()
	return t.following.ends
}

// Unfollow undoes Follow.
func (t *Term) Unfollow() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.following.open--
}

// endSubscriptionsIfHeld ends the subscriptions of an ending term that waits only for holds of KeepAlive. t.mu is held.
func (t *Term) endSubscriptionsIfHeld() {
	f := t.following
	if f == nil || f.isEnded || t.ending == nil {
		return
	}
	var forTasks int32
	if t.ending.hasHold {
		forTasks = 1
	}
	if f.isEnded = t.gate.isOnlyHeld(forTasks); f.isEnded {
		close(f.ends)
	}
}

// hasEndedSubscriptions reports whether the term has told its subscriptions to end. t may be nil.
func (t *Term) hasEndedSubscriptions() bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.following != nil && t.following.isEnded
}
