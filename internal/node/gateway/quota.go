package gateway

import (
	"net/http"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/web"
)

// ownerOf returns the owner in a caller's name: alice for alice/bob. See [web.Caller].
func ownerOf(by string) string {
	owner, _, _ := strings.Cut(by, "/")
	return owner
}

// A quota limits the use of a resource, such as bytes or requests, in total and for each owner.
type quota struct {
	max      int64
	perOwner int64 // zero means no limit

	mu      sync.Mutex // guards the fields below
	used    int64
	byOwner map[string]int64
}

// An excess says which limit of a quota was reached.
type excess int

const (
	noExcess excess = iota
	overTotal
	overOwner
)

// take adds n to what owner uses, unless that would exceed a limit. It returns which limit that is, or noExcess. The
// caller must call release after noExcess.
func (q *quota) take(owner string, n int64) excess {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.perOwner > 0 && q.byOwner[owner]+n > q.perOwner:
		return overOwner
	case q.used+n > q.max:
		return overTotal
	case q.byOwner == nil:
		q.byOwner = make(map[string]int64)
	}
	q.used += n
	q.byOwner[owner] += n
	return noExcess
}

// release undoes take.
func (q *quota) release(owner string, n int64) {
	if n == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used -= n
	if q.byOwner[owner] -= n; q.byOwner[owner] == 0 {
		delete(q.byOwner, owner)
	}
}

// takeRequest takes one unit of a quota of requests, or returns a problem with status 429. doing describes the requests
// in its text.
func (q *quota) takeRequest(owner, doing string) error {
	switch q.take(owner, 1) {
	case overOwner:
		return web.Problemf(http.StatusTooManyRequests, codeBusy, "%d requests of %s are %s, which is the limit for one owner", q.perOwner, owner, doing).
			WithHint("try again when one of them has ended; the operator sets the limit with limits.owner_requests").WithRetry(1)
	case overTotal:
		return web.Problemf(http.StatusTooManyRequests, codeBusy, "%d requests are %s, which is the limit", q.max, doing).WithRetry(1)
	default:
		return nil
	}
}
