package gateway

import (
	"container/list"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// keyTTL is how long an answer is kept after the end of its request.
const keyTTL = time.Hour

// Errors of [keyTable.Begin].
var (
	errKeyReused  = errors.New("the key was used for another request")
	errKeyRunning = errors.New("the first request with the key is still running")
	errKeyFull    = errors.New("running requests fill the table")
)

// A keyTable holds the answers to requests with an Idempotency-Key, so that a repeated request runs nothing
// twice. When it is full, the owner with the largest share loses their oldest answer. So one owner cannot make another's
// work run twice by filling the table. Entries of running requests are never evicted.
type keyTable struct {
	Max, MaxBytes int

	mu    sync.Mutex // guards the fields below
	all   map[ownedKey]*list.Element
	order list.List           // of *keyAttempt, by their time at
	bytes int                 // total size of the answers
	kept  map[string]keyUsage // by owner
}

// An ownedKey is an Idempotency-Key, or else the id that a client has chosen for a run. Each owner has keys of their own.
type ownedKey struct {
	Owner, Text string
	Run         identity.UUID
}

// A keyUsage counts answers.
type keyUsage struct{ count, bytes int }

// A keyAttempt is a request with a key.
type keyAttempt struct {
	key     ownedKey
	request queue.RequestHashes
	at      time.Time // when the request ended, or else when it began
	answer  *answer   // nil while the request runs
	size    int
}

// Begin returns the stored answer for id. If there is none, it returns nil; the caller then runs the request and calls
// End.
func (k *keyTable) Begin(id ownedKey, request queue.RequestHashes, now time.Time) (*answer, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.expire(now)
	if e, ok := k.all[id]; ok {
		a := e.Value.(*keyAttempt)
		switch {
		case !a.request.Matches(request):
			return nil, errKeyReused
		case a.answer == nil:
			return nil, errKeyRunning
		}
		return a.answer, nil
	}
	if len(k.all) >= k.Max && !k.evict(func(u keyUsage) int { return u.count }) {
		return nil, errKeyFull
	}
	if k.all == nil {
		k.all, k.kept = make(map[ownedKey]*list.Element), make(map[string]keyUsage)
	}
	k.all[id] = k.order.PushBack(&keyAttempt{key: id, request: request, at: now})
	return nil, nil
}

// End stores the answer to a request for which Begin returned nil. Its size is at most MaxBytes. If result is nil, the
// key can be used again.
func (k *keyTable) End(id ownedKey, result *answer, size int, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.all[id]
	if result == nil {
		k.forget(e)
		return
	}
	a := e.Value.(*keyAttempt)
	a.answer = result
	a.size = size
	a.at = now
	k.order.MoveToBack(e)
	k.add(id.Owner, 1, size)
	for k.bytes > k.MaxBytes {
		k.evict(func(u keyUsage) int { return u.bytes })
	}
}

// Has reports whether a request with the key id runs, or has left an answer.
func (k *keyTable) Has(id ownedKey) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all[id] != nil
}

// HasText reports whether any owner has a key with that text, and with an answer that matches. The answer is nil while
// its request runs.
func (k *keyTable) HasText(text string, matches func(*answer) bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, e := range k.all {
		if id.Text == text && matches(e.Value.(*keyAttempt).answer) {
			return true
		}
	}
	return false
}

// expire drops the answers that are too old at now.
func (k *keyTable) expire(now time.Time) {
	for e := k.order.Front(); e != nil && now.Sub(e.Value.(*keyAttempt).at) >= keyTTL; {
		next := e.Next()
		if e.Value.(*keyAttempt).answer != nil { // A request that still runs keeps its key.
			k.forget(e)
		}
		e = next
	}
}

// evict drops the oldest answer of the owner with the highest weight. It reports false if there is no answer. weight
// picks what is scarce: the number of answers or their bytes. k.mu must be held.
func (k *keyTable) evict(weight func(keyUsage) int) bool {
	most := 0
	for _, u := range k.kept {
		most = max(most, weight(u))
	}
	for e := k.order.Front(); e != nil; e = e.Next() {
		if a := e.Value.(*keyAttempt); a.answer != nil && weight(k.kept[a.key.Owner]) == most {
			k.forget(e)
			return true
		}
	}
	return false
}

// forget removes the attempt in e, so that its key can be used again. Only an attempt with an answer counts in its
// owner's keyUsage. k.mu must be held.
func (k *keyTable) forget(e *list.Element) {
	a := k.order.Remove(e).(*keyAttempt)
	delete(k.all, a.key)
	if a.answer != nil {
		k.add(a.key.Owner, -1, -a.size)
	}
}

// add adds count answers and their bytes to the keyUsage of owner. Both are negative for a removal. k.mu must be held.
func (k *keyTable) add(owner string, count, bytes int) {
	u := k.kept[owner]
	k.kept[owner] = keyUsage{u.count + count, u.bytes + bytes}
	k.bytes += bytes
	if k.kept[owner].count == 0 {
		delete(k.kept, owner)
	}
}

// Kept returns the answer that is kept for a key, or nil.
func (k *keyTable) Kept(id ownedKey, request queue.RequestHashes, now time.Time) *answer {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.expire(now)
	if e, ok := k.all[id]; ok && e.Value.(*keyAttempt).request.Matches(request) {
		return e.Value.(*keyAttempt).answer
	}
	return nil
}
