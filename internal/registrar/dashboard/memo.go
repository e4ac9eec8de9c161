package dashboard

import (
	"context"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	readTimeout = 10 * time.Second       // For reading from a node.
	listTimeout = time.Minute            // For counting runs.
	minFresh    = 500 * time.Millisecond // How long an answer is reused at least.
	freshFactor = 4                      // It is reused for this many times as long as it took to find.
	refreshWait = 300 * time.Millisecond // How long a request waits for a new answer if there is an old one.
	maxStale    = 10 * time.Second       // How long an answer may still be given when it is no longer fresh.
)

// A memo lets requests share their answers, so that many pages cost no more than one.
type memo struct {
	lifetime context.Context // Searches do not end with the request that has begun them.
	size     int
	timeout  time.Duration // For one search.
	running  sync.WaitGroup

	mu      sync.Mutex     // Guards the fields below, and those of all entries.
	entries map[any]*entry // At most size. If they are all being searched, further requests are refused.
}

// An entry has the latest answer to a question, and the search for the next. Either may be nil.
type entry struct{ last, next *search }

// A search finds one answer. Its other fields are set when done is closed.
type search struct {
	done       chan struct{}
	value      any
	err        error
	freshUntil time.Time // Until when it needs no successor.
}

func newMemo(life context.Context, size int, timeout time.Duration) *memo {
	return &memo{lifetime: life, size: size, timeout: timeout, entries: make(map[any]*entry)}
}

// loadCached returns the cached answer for key, and calls find if there is no fresh one. Concurrent requests share that
// call. If the call is slow and a stale answer exists, loadCached returns the stale answer.
//
// key must include everything that the answer depends on, also the user. The caller must not modify the result.
func loadCached[T any](ctx context.Context, m *memo, key any, find func(context.Context) (T, error)) (none T, err error) {
	// last is the cached answer, if any. next is the running call of find, or nil if last is fresh.
	last, next, err := m.begin(key, func(ctx context.Context) (any, error) { return find(ctx) })
	if err != nil {
		return none, err
	}
	if next != nil {
		var useStale <-chan time.Time
		if last != nil {
			useStale = time.After(refreshWait)
		}
		select {
		case <-next.done:
			last = next
		case <-useStale:
		case <-ctx.Done():
			return none, context.Cause(ctx)
		}
	}
	value, _ := last.value.(T)
	return value, last.err
}

// begin looks up key in the cache. last is the cached answer, unless it is missing or too stale to use. If last is not
// fresh, next is the search for a new answer, which begin starts unless one is running. begin fails if a new key finds
// no room, or if the dashboard is closed.
func (m *memo) begin(key any, find func(context.Context) (any, error)) (last, next *search, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[key]
	if e == nil {
		if m.lifetime.Err() != nil || !m.makeRoom() {
			return nil, nil, web.Problemf(http.StatusServiceUnavailable, "busy", "the registrar cannot take more requests of pages now").WithRetry(1)
		}
		e = new(entry)
		m.entries[key] = e
	}
	if e.last != nil && time.Now().Before(e.last.freshUntil) {
		return e.last, nil, nil
	}
	if e.last != nil && time.Since(e.last.freshUntil) > maxStale {
		e.last = nil
	}
	if e.next == nil {
		if err := m.lifetime.Err(); err != nil {
			return nil, nil, err
		}
		s := &search{done: make(chan struct{})}
		e.next = s
		m.running.Go(func() { m.run(e, s, find) })
	}
	return e.last, e.next, nil
}

// run performs the search s, caches its answer in e, and wakes the waiting requests. The longer the search took, the
// longer its answer stays fresh, which bounds the load from expensive pages. Errors are not cached.
func (m *memo) run(e *entry, s *search, find func(context.Context) (any, error)) {
	ctx, stop := context.WithTimeout(m.lifetime, m.timeout)
	defer stop()
	begun := time.Now()
	s.value, s.err = find(ctx)
	// A search may be slow only because a node did not answer, so maxStale caps the time of reuse.
	s.freshUntil = time.Now().Add(min(max(minFresh, freshFactor*time.Since(begun)), maxStale))
	m.mu.Lock()
	defer m.mu.Unlock()
	e.last, e.next = s, nil
	if s.err != nil {
		e.last = nil
	}
	close(s.done)
}

// makeRoom evicts expired answers, and then the oldest answer if the cache is still full. Entries with a running search
// are kept. It reports whether there is room for a new entry. m.mu must be held.
func (m *memo) makeRoom() bool {
	// In an entry, next is the running search and last is the cached answer. Either may be nil.
	maps.DeleteFunc(m.entries, func(_ any, e *entry) bool {
		return e.next == nil && (e.last == nil || time.Since(e.last.freshUntil) > maxStale)
	})
	if len(m.entries) < m.size {
		return true
	}
	var oldest any
	for key, e := range m.entries {
		if e.next == nil && (oldest == nil || e.last.freshUntil.Before(m.entries[oldest].last.freshUntil)) {
			oldest = key
		}
	}
	delete(m.entries, oldest)
	return oldest != nil
}

// invalidate makes later requests search anew, so that they see the result of an action.
func (m *memo) invalidate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.entries)
}

// wait waits for all searches. m.lifetime must be done.
func (m *memo) wait() {
	m.invalidate() // This waits for a call of begin that has seen m alive.
	m.running.Wait()
}
