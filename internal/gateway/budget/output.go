package budget

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// An Output holds the share of a quota of bytes that a result or a frame takes on its way to a client. It is safe for
// concurrent use.
type Output struct {
	quota *Quota
	owner string

	mu       sync.Mutex // guards the fields below; held before that of the quota
	held     int64
	isClosed bool
	isWanted bool                // another output has had to wait for what is held
	watch    func(isWanted bool) // may be nil
}

// NewOutput returns an Output that holds nothing yet. The caller must close it.
func NewOutput(quota *Quota, owner string) *Output { return &Output{quota: quota, owner: owner} }

// Watch makes o call f with true when another output has to wait for the share of o, and with false when that share is
// freed. f must not block or use o. It is not called after Close.
func (o *Output) Watch(f func(isWanted bool)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isClosed {
		return
	}
	o.watch = f
	q := o.quota
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.watchers == nil {
		q.watchers = make(map[*Output]struct{})
	}
	q.watchers[o] = struct{}{}
}

// tellHolders tells the outputs whose shares count for the limit that o has reached.
func (o *Output) tellHolders(over excess) {
	o.quota.mu.Lock()
	others := slices.Collect(maps.Keys(o.quota.watchers))
	o.quota.mu.Unlock()
	for _, other := range others {
		if other != o && (over == overTotal || other.owner == o.owner) {
			other.mu.Lock()
			other.setWanted(other.held > 0)
			other.mu.Unlock()
		}
	}
}

// setWanted reports a change to the function of Watch. o.mu is held.
func (o *Output) setWanted(isWanted bool) {
	if isWanted != o.isWanted && !o.isClosed {
		o.isWanted = isWanted
		o.watch(isWanted)
	}
}

// Reserve raises the share of o to cost bytes, and waits until so many are free. If ctx is done before, it returns a
// problem with status 429.
//
// No output holds more than seven eighths of the quota, even if it needs more. So each fits, and smaller ones can pass
// it.
func (o *Output) Reserve(ctx context.Context, cost int64) error {
	q := o.quota
	cost = min(cost, q.Max/8*7, cmp.Or(q.PerOwner, math.MaxInt64))
	for {
		released := q.nextRelease()
		over := o.raise(cost)
		if over == noExcess {
			return nil
		}
		o.tellHolders(over)
		select {
		case <-released:
			continue
		case <-ctx.Done():
		}
		whose := "all clients"
		limit := q.Max
		setting := "limits.http_memory"
		if over == overOwner {
			whose = o.owner
			limit = q.PerOwner
			setting = "limits.owner_memory"
		}
		return web.Problemf(http.StatusTooManyRequests, CodeBusy, "no memory is left for this answer: large results and frames on their way to %s may take %s", whose, Size(limit)).
			WithHint("try again in a moment, or use another node; the operator raises the limit with " + setting).WithRetry(1)
	}
}

// raise tries to raise the share of o to cost bytes, without waiting.
func (o *Output) raise(cost int64) excess {
	o.mu.Lock()
	defer o.mu.Unlock()
	if cost <= o.held || o.isClosed {
		return noExcess
	}
	over := o.quota.take(o.owner, cost-o.held)
	if over == noExcess {
		o.held = cost
	}
	return over
}

// Free releases the share of o.
func (o *Output) Free() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.quota.Release(o.owner, o.held)
	o.held = 0
	o.setWanted(false)
}

// Close releases the share of o for good: later calls of Reserve take nothing.
func (o *Output) Close() {
	o.mu.Lock()
	o.isClosed = true
	o.mu.Unlock()
	o.Free()
	o.quota.mu.Lock()
	defer o.quota.mu.Unlock()
	delete(o.quota.watchers, o)
}
