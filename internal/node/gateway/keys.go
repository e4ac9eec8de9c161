package gateway

import (
	"container/list"
	"crypto/sha256"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/node/budget"
	"github.com/tandem-actors/tandem/internal/node/runapi"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/web"
)

// These constants limit how long answers are kept, and their total size.
const (
	keyTTL      = time.Hour
	maxKeyBytes = 64 << 20
)

// keys stores the answers to requests with an Idempotency-Key, so that a repeated request runs nothing twice. When the
// table is full, the owner with the largest share loses their oldest answer. So one owner cannot make another's work
// run twice by filling the table. Entries of running requests are never evicted.
type keys struct {
	max, maxBytes int

	mu    sync.Mutex // guards the fields below
	all   map[key]*list.Element
	order list.List        // of *attempt, the oldest first
	bytes int              // total size of the answers
	kept  map[string]usage // by owner
}

// A key is an Idempotency-Key. Each owner has keys of their own.
type key struct{ owner, text string }

// A usage counts answers.
type usage struct{ count, bytes int }

// An attempt is a request with a key.
type attempt struct {
	key     key
	request [sha256.Size]byte // hash of the request
	at      time.Time
	answer  *answer // nil while the request runs
}

// begin returns the stored answer for id. If there is none, it returns nil; the caller then runs the request and calls
// end. It fails if the first request with id still runs or had other content, or if running requests fill the table.
func (k *keys) begin(id key, request [sha256.Size]byte, now time.Time) (*answer, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.expire(now)
	if e, ok := k.all[id]; ok {
		a := e.Value.(*attempt)
		switch {
		case a.request != request:
			return nil, runapi.ExplainStart(runs.ErrKeyReused)
		case a.answer == nil:
			return nil, web.Problemf(http.StatusConflict, runapi.CodeKeyRunning, "the first request with this Idempotency-Key is still running").
				WithHint("repeat the request later to get its answer").WithRetry(1)
		}
		return a.answer, nil
	}
	if len(k.all) >= k.max && !k.evict(func(u usage) int { return u.count }) {
		return nil, web.Problemf(http.StatusTooManyRequests, codeBusy, "%d requests with an Idempotency-Key are running, which is the limit", len(k.all)).WithRetry(1)
	}
	if k.all == nil {
		k.all, k.kept = make(map[key]*list.Element), make(map[string]usage)
	}
	k.all[id] = k.order.PushBack(&attempt{key: id, request: request, at: now})
	return nil, nil
}

// end stores the answer to a request for which begin returned nil. If a is nil, the key can be used again.
func (k *keys) end(id key, a *answer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.all[id]
	if a == nil {
		k.forget(e)
		return
	}
	// Keep a problem in place of the result, so that a repeat still does not run the work again.
	if len(a.body) > k.maxBytes {
		a = &answer{problem: web.Problemf(http.StatusConflict, "key-done", "the first request with this Idempotency-Key has succeeded, but its result of %s was too large to keep", budget.Size(int64(len(a.body)))).
			WithHint("to run the work again, use a new key")}
	}
	e.Value.(*attempt).answer = a
	k.add(id.owner, 1, len(a.body))
	for k.bytes > k.maxBytes {
		k.evict(func(u usage) int { return u.bytes })
	}
}

// expire drops the answers that are too old at now.
func (k *keys) expire(now time.Time) {
	for e := k.order.Front(); e != nil && now.Sub(e.Value.(*attempt).at) >= keyTTL; {
		next := e.Next()
		if e.Value.(*attempt).answer != nil { // A request that still runs keeps its key.
			k.forget(e)
		}
		e = next
	}
}

// evict drops the oldest answer of the owner with the highest weight. It reports false if there is no answer. weight
// picks what is scarce: the number of answers or their bytes. k.mu must be held.
func (k *keys) evict(weight func(usage) int) bool {
	most := 0
	for _, u := range k.kept {
		most = max(most, weight(u))
	}
	for e := k.order.Front(); e != nil; e = e.Next() {
		if a := e.Value.(*attempt); a.answer != nil && weight(k.kept[a.key.owner]) == most {
			k.forget(e)
			return true
		}
	}
	return false
}

// forget removes the attempt in e, so that its key can be used again. Only an attempt with an answer counts in its
// owner's usage. k.mu must be held.
func (k *keys) forget(e *list.Element) {
	a := k.order.Remove(e).(*attempt)
	delete(k.all, a.key)
	if a.answer != nil {
		k.add(a.key.owner, -1, -len(a.answer.body))
	}
}

// add adds count answers and their bytes to the usage of owner. Both are negative for a removal. k.mu must be held.
func (k *keys) add(owner string, count, bytes int) {
	u := k.kept[owner]
	k.kept[owner] = usage{u.count + count, u.bytes + bytes}
	if k.bytes += bytes; k.kept[owner].count == 0 {
		delete(k.kept, owner)
	}
}
