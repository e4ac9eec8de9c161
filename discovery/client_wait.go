package discovery

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// recheckInterval is how often WaitFor and Watch look again, in case a notification was lost.
const recheckInterval = time.Second

// watch keeps a name in the cache until stop is called. The channel receives a value whenever the actors with that
// name may have changed. If changesOnly is set, the results of this client's own queries and probes do not count, nor
// does the end of a local actor. WaitFor sets it, because its own Find would otherwise wake it again at once.
func (c *Client) watch(name string, changesOnly bool) (changed <-chan struct{}, stop func()) {
	ch := make(chan struct{}, 1)
	l := &c.lookups
	l.mu.Lock()
	k, evicted := l.view.entry(time.Now(), name)
	k.watchers[ch] = changesOnly
	l.mu.Unlock()
	c.unsubscribeFrom(evicted)
	return ch, func() {
		l.mu.Lock()
		delete(k.watchers, ch)
		k.used = time.Now()
		var idle *cachedName
		// A query in flight stores its answer in k, and forgets k itself if it is still idle then.
		if l.view.isIdle(k) && l.flights[name] == nil {
			l.view.forget(k)
			idle = k
		}
		l.mu.Unlock()
		c.unsubscribeFrom(idle)
	}
}

// WaitFor waits until there is a live actor with that name, and returns it as [Client.Find] does. Actors that
// have ended or died do not count. WaitFor keeps waiting through failures of registrars or the bus, until ctx is
// done or the client is closed. A canceled wait leaks nothing.
func (c *Client) WaitFor(ctx context.Context, name string) (identity.ActorID, error) {
	if err := identity.CheckName(name); err != nil {
		return identity.ActorID{}, fmt.Errorf("wait for actor: %w", err)
	}
	changed, stop := c.watch(name, true)
	defer stop()
	ticker := time.NewTicker(recheckInterval)
	defer ticker.Stop()
	for {
		actor, err := c.Find(ctx, name)
		if err == nil {
			return actor, nil
		}
		// ErrClosed may also come from the bus. Only the end of this client ends the wait.
		if errors.Is(err, fault.ErrClosed) && c.done.Err() != nil {
			return identity.ActorID{}, fmt.Errorf("wait for %q: %w", name, context.Cause(c.done))
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-c.done.Done():
		case <-ctx.Done():
			return identity.ActorID{}, fmt.Errorf("wait for %q: %w", name, context.Cause(ctx))
		}
	}
}

// Watch yields the actors that have the name, as far as this node knows, and then each actor that appears (true)
// or disappears (false), the oldest first. It ends when ctx is done or the client is closed. An actor that
// appears and disappears while the consumer is busy is not yielded. Watch does not contact the actors' nodes. An
// actor disappears when its node becomes suspect, and appears again if the node answers. Watch returns an error
// only for an invalid name.
func (c *Client) Watch(ctx context.Context, name string) (iter.Seq2[identity.ActorID, bool], error) {
	if err := identity.CheckName(name); err != nil {
		return nil, fmt.Errorf("watch actor: %w", err)
	}
	return func(yield func(identity.ActorID, bool) bool) {
		changed, stop := c.watch(name, false)
		defer stop()
		ticker := time.NewTicker(recheckInterval) // An avoidance expires without a notification.
		defer ticker.Stop()
		shown := make(map[identity.UUID]identity.ActorID)
		isActive := func() bool { return ctx.Err() == nil && c.done.Err() == nil }
		for {
			live := c.liveActors(ctx, name)
			if !isActive() { // Close empties the cache, which must not look as if the actors had ended.
				return
			}
			if !c.yieldChanges(shown, live, func(actor identity.ActorID, came bool) bool { return yield(actor, came) && isActive() }) {
				return
			}
			select {
			case <-changed:
			case <-ticker.C:
			case <-c.done.Done():
			case <-ctx.Done():
			}
		}
	}, nil
}

// liveActors returns the live actors with that name, the oldest first. It asks a registrar if the cache may be
// stale.
func (c *Client) liveActors(ctx context.Context, name string) []Entry {
	l := &c.lookups
	l.mu.Lock()
	k := l.view.names[name] // The watcher keeps the entry, so it is nil only after Close.
	mayBeStale := k != nil && (!k.answered || k.stale)
	// During the backoff, no registrar answers, so a query would only delay the watcher.
	shouldAsk := mayBeStale && !time.Now().Before(l.backoffUntil)
	l.mu.Unlock()
	if shouldAsk {
		_, _ = c.fetch(ctx, name, shortTimeout) // Without an answer, the cache is used.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	live := l.view.live(time.Now(), name)
	slices.Reverse(live)
	return live
}

// yieldChanges yields the differences between shown and live, and updates shown. It returns false if yield does.
// shown holds the actors that the consumer believes to be alive. Those that are gone come first, sorted so that map
// order does not show.
func (*Client) yieldChanges(shown map[identity.UUID]identity.ActorID, live []Entry, yield func(identity.ActorID, bool) bool) bool {
	isLive := make(map[identity.UUID]bool, len(live))
	for _, e := range live {
		isLive[e.Actor.UUID] = true
	}
	var gone []identity.ActorID
	for id, actor := range shown {
		if !isLive[id] {
			delete(shown, id)
			gone = append(gone, actor)
		}
	}
	slices.SortFunc(gone, func(a, b identity.ActorID) int { return compareUUIDs(a.UUID, b.UUID) })
	for _, actor := range gone {
		if !yield(actor, false) {
			return false
		}
	}
	for _, e := range live {
		if _, known := shown[e.Actor.UUID]; known {
			continue
		}
		shown[e.Actor.UUID] = e.Actor
		if !yield(e.Actor, true) {
			return false
		}
	}
	return true
}
