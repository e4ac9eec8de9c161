package discovery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/fault"
)

// Timing of queries to registrars.
const (
	queryWait      = time.Second // for each try
	queryTries     = 3
	shortQueryWait = 300 * time.Millisecond // for the single try when a cached actor can be used instead
	queryBackoff   = time.Second            // how long cached actors are used without a query after one got no answer

	refreshTick  = time.Second // how often refreshLoop runs
	maxRefreshes = 8           // names that are refreshed concurrently
)

// A queryTimeout says how long to wait for a registrar: wait for each of tries.
type queryTimeout struct {
	wait  time.Duration
	tries int
}

var (
	longTimeout  = queryTimeout{queryWait, queryTries}
	shortTimeout = queryTimeout{shortQueryWait, 1}
)

// A flight is a query in progress. Concurrent lookups of the same name share it.
type flight struct {
	number    uint64        // from lookups.counter; shows whether the flight began after a call
	asked     time.Time     // when the flight began
	done      chan struct{} // closed when the fields below are final
	found     []Entry       // on other nodes, the newest first
	err       error         // why the query failed; found then has the cached actors
	abandoned bool          // its caller gave up, so other callers must not use the result
}

// lookups is a client's state for looking up names. Its lock is taken after Client.mu, and is never held while
// blocking.
type lookups struct {
	mu            sync.Mutex // guards all below
	view          view
	flights       map[string]*flight // by name
	counter       uint64             // orders flights and the calls that want one
	backoffUntil  time.Time          // no registrar answered; until then, cached actors are used
	reconnectedAt time.Time          // when the connection last came back
	ended         bool               // the client is closed
}

// end makes new lookups fail with ErrClosed.
func (l *lookups) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

// forgetAll forgets all names, and returns them.
func (l *lookups) forgetAll() (all []*cachedName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.view.names {
		l.view.forget(k)
		all = append(all, k)
	}
	return all
}

// lookup returns the actors with that name on other nodes, the newest first. It uses the cache if that is fresh
// and has a usable actor, and otherwise asks a registrar and sets asked. With a stale actor to fall back on, it
// waits only briefly, and does not ask at all during the backoff after an unanswered query. If no registrar answers,
// it returns the cached actors and the error.
func (c *Client) lookup(ctx context.Context, name string) (found []Entry, asked bool, err error) {
	now, timeout := time.Now(), longTimeout
	l := &c.lookups
	l.mu.Lock()
	k := l.view.names[name]
	if k != nil {
		k.used, found = now, k.list()
	}
	_, useCache := l.view.best(now, name)
	if _, hasFallback := l.view.cached(now, name); hasFallback {
		timeout = shortTimeout
		useCache = useCache || now.Before(l.backoffUntil)
	}
	l.mu.Unlock()
	if useCache {
		return found, false, nil
	}
	found, err = c.fetch(ctx, name, timeout)
	return found, true, err
}

// fetch asks a registrar for the actors with that name on other nodes. It shares a flight with other callers only if
// that began after this call, because an earlier one could miss an actor that has just registered. If the query
// fails, fetch returns the cached actors with the error. It returns none if it gives up waiting for another caller's
// flight, or if the client is closed. p applies only to a flight that this call starts.
func (c *Client) fetch(ctx context.Context, name string, p queryTimeout) ([]Entry, error) {
	l := &c.lookups
	// wanted is the counter's value at the start of this call. Flights with a higher number began later.
	for wanted := uint64(0); ; {
		l.mu.Lock()
		l.counter++
		if wanted == 0 {
			wanted = l.counter
		}
		f := l.flights[name]
		mine := f == nil && !l.ended
		if mine {
			f = &flight{number: l.counter, asked: time.Now(), done: make(chan struct{})}
			l.flights[name] = f
		}
		ended := l.ended
		l.mu.Unlock()
		switch {
		case mine:
			c.runFlight(ctx, name, f, p)
		case ended:
			return nil, fault.ErrClosed
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		// Otherwise the flight is too old or was abandoned, so try again.
		if mine || f.number > wanted && !f.abandoned {
			return f.found, f.err
		}
	}
}

// runFlight sends the query of f, stores the answer in the cache, and completes f.
func (c *Client) runFlight(ctx context.Context, name string, f *flight, p queryTimeout) {
	l := &c.lookups
	// Subscribe before asking, so that a change after the answer is not missed.
	k, version := c.subscribe(name)
	l.mu.Lock()
	known := k.list()
	l.mu.Unlock()
	state := uint8(0)
	f.found, state, f.err = c.query(ctx, name, known, p)
	f.abandoned = f.err != nil && ctx.Err() != nil
	now := time.Now()
	l.mu.Lock()
	switch {
	case f.err == nil:
		l.view.storeAnswer(f.asked, now, k, version, f.found, state)
		l.backoffUntil = time.Time{}
	// No registrar answered. Spare the next lookups the same wait.
	case isPeerFailure(ctx, f.err):
		l.backoffUntil = now.Add(queryBackoff)
	}
	f.found = k.list() // The merged answer or, after an error, what was cached before.
	delete(l.flights, name)
	// A name without actors is not cached (see view), so its subscription can end too.
	var idle *cachedName
	if l.view.isIdle(k) {
		l.view.forget(k)
		idle = k
	}
	l.mu.Unlock()
	c.unsubscribeFrom(idle)
	close(f.done)
}

// subscribe adds a name to the cache and subscribes to its notifications. It returns the entry and its current
// version. If the subscription fails, only the periodic refresh updates the entry.
//
// A client subscribes only to the names that it uses. Otherwise every registration in the cluster would reach
// every node.
func (c *Client) subscribe(name string) (k *cachedName, version uint64) {
	l := &c.lookups
	l.mu.Lock()
	k, evicted := l.view.entry(time.Now(), name)
	version = k.version
	isNew := k.unsubscribe == nil
	l.mu.Unlock()
	c.unsubscribeFrom(evicted)
	if !isNew {
		return k, version
	}
	unsubscribe, err := c.cfg.Bus.Subscribe(c.subjects.Name(name), "", func(_, _ string, data []byte) { c.handleName(name, data) })
	if err != nil {
		return k, version
	}
	l.mu.Lock()
	// The lock was released, so the entry may have been forgotten or subscribed to meanwhile.
	obsolete := l.ended || !l.view.isCached(k) || k.unsubscribe != nil
	if !obsolete {
		k.unsubscribe = unsubscribe
	}
	l.mu.Unlock()
	if obsolete {
		unsubscribe()
	}
	return k, version
}

// unsubscribeFrom ends the subscriptions of forgotten names. It skips nil entries. The caller must not hold
// c.lookups.mu.
func (c *Client) unsubscribeFrom(forgotten ...*cachedName) {
	for _, k := range forgotten {
		if k == nil {
			continue
		}
		c.lookups.mu.Lock()
		unsubscribe := k.unsubscribe
		k.unsubscribe = nil
		c.lookups.mu.Unlock()
		if unsubscribe != nil {
			unsubscribe()
		}
	}
}

// An offlineError means that this node could not ask a registrar because its own connection is down. To callers
// it looks as if no registrar had answered, but it is no evidence that another process has failed.
type offlineError struct{ err error }

func (e *offlineError) Error() string        { return fmt.Sprintf("no registrar could be asked: %v", e.err) }
func (e *offlineError) Unwrap() error        { return e.err }
func (e *offlineError) Is(target error) bool { return target == fault.ErrUnreachable }

// A doubtError means that no actor with the name was found, but that one may exist. Only a registrar can rule
// that out. It is no evidence that another process has failed.
type doubtError struct{ why string }

func (e *doubtError) Error() string      { return e.why + ", so the actor may be alive: try again" }
func (*doubtError) Is(target error) bool { return target == fault.ErrUnreachable }

// inRealm returns the part of a "no registrar answered" error that names the realm, because a misspelled realm
// has the same symptom.
func (c *Client) inRealm() string {
	// Without a connection, the hint about the registrars would mislead.
	if c.cfg.Bus.Err() != nil {
		return fmt.Sprintf("in realm %q", c.subjects.Realm())
	}
	return fmt.Sprintf("in realm %q (NATS is connected: do the registrars run, and with this realm?)", c.subjects.Realm())
}

// wasOffline reports whether this node has no connection, or had none within the last reconnectWait.
func (c *Client) wasOffline() bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return time.Since(c.lookups.reconnectedAt) < reconnectWait || c.cfg.Bus.Err() != nil
}

// handleNodeState handles a registrar's notification that an instance is suspect, gone or back. It ignores those
// about this node, which knows its own actors better.
func (c *Client) handleNodeState(_, _ string, data []byte) {
	m, err := decodeMessage(data)
	if err != nil || m.Kind != kindNode {
		return
	}
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	now := time.Now()
	for _, node := range append(m.Others, m.Node) {
		if node != c.cfg.Node.UUID {
			c.lookups.view.applyNodeState(now, node, m.State)
		}
	}
	c.lookups.backoffUntil = time.Time{} // The message shows that a registrar is up.
}

// A restorer is a bus that reports when its connection is back. With other buses, only the polling in refreshLoop
// notices that.
type restorer interface {
	// OnRestore calls f each time, until stop is called.
	OnRestore(f func()) (stop func())
}

// handleReconnect marks the whole cache as stale, because notifications may have been lost during the outage.
func (c *Client) handleReconnect() {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	c.lookups.reconnectedAt = time.Now()
	c.lookups.view.invalidateAll()
}

// refreshLoop refreshes cached names, in case notifications were lost, and drops unused ones. It runs until the
// client is closed.
func (c *Client) refreshLoop() {
	ticker := time.NewTicker(refreshTick)
	defer ticker.Stop()
	wasDown := false
	for {
		select {
		case now := <-ticker.C:
			isDown := c.cfg.Bus.Err() != nil
			l := &c.lookups
			l.mu.Lock()
			if wasDown && !isDown {
				l.view.invalidateAll() // Notifications were lost during the outage.
			}
			wasDown = isDown
			due, dropped := l.view.expire(now)
			l.mu.Unlock()
			c.unsubscribeFrom(dropped...)
			if !isDown {
				c.refresh(due)
			}
		case <-c.done.Done():
			return
		}
	}
}

// refresh queries the names again. It stops at the first failure, because the other queries would probably fail
// too.
func (c *Client) refresh(names []string) {
	queries, ctx := errgroup.WithContext(c.done)
	queries.SetLimit(maxRefreshes)
	for _, name := range names {
		queries.Go(func() error {
			// An earlier query has failed, or the client is closed.
			if err := ctx.Err(); err != nil {
				return err
			}
			_, err := c.fetch(ctx, name, queryTimeout{queryWait, 1})
			return err
		})
	}
	_ = queries.Wait() // Names that were not refreshed are due again at the next tick.
}
