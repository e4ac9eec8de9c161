package discovery

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// Bounds of the search for members.
const (
	// rejoinEvery is the time between two searches, with a jitter of 20 %.
	rejoinEvery = 5 * time.Second
	// maxJoins limits the addresses that are tried concurrently.
	maxJoins = 8
	// maxRemembered limits the remembered addresses of members.
	maxRemembered = 64
	// After backoffAfter consecutive failures, an address that is not a seed is tried only once in backoffEvery
	// searches, which is once a minute.
	backoffAfter = 60
	backoffEvery = 12
	// After maxFailures consecutive failures, which take about a day, an address is forgotten.
	maxFailures = 1500
)

// rejoin looks for seeds and lost members until ctx is done, because memberlist gives up on them.
// It also applies changed keys, and repairs member lists that differ.
func (r *group) rejoin(ctx context.Context) {
	for {
		r.applyKeys()
		r.search(ctx)
		r.syncMembers(ctx)
		select {
		case <-time.After(rejoinPause()):
		case <-r.searchNow:
		case <-ctx.Done():
			return
		}
	}
}

// rejoinPause returns the time until the next search. It varies by a fifth, so that members do not act in step.
func rejoinPause() time.Duration { return rejoinEvery*4/5 + rand.N(rejoinEvery*2/5) }

// applyKeys makes memberlist use the current keys.
func (r *group) applyKeys() {
	if r.keys != nil {
		_ = syncKeys(r.keyring, r.keys()) // The keys were checked when they were read.
	}
}

// search tries to join all known addresses, and every address that a host name resolves to. It tries them
// concurrently, so that a dead address does not delay the others.
func (r *group) search(ctx context.Context) {
	forEachAddr(r.searchAddrs(ctx), func(addr string) {
		forEachAddr(r.resolve(ctx, addr), func(at string) { r.join(ctx, at) })
	})
}

// forEachAddr calls try for each address, up to maxJoins at a time, and waits for all calls.
func forEachAddr(addrs []string, try func(addr string)) {
	var tries errgroup.Group
	tries.SetLimit(maxJoins)
	for _, addr := range addrs {
		tries.Go(func() error { try(addr); return nil })
	}
	_ = tries.Wait() // No call returns an error.
}

// searchAddrs starts a new search and returns its addresses without duplicates: the seeds, and the remembered
// addresses that are due.
func (r *group) searchAddrs(ctx context.Context) []string {
	seeds := r.seeds(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	addrs := slices.Clone(seeds)
	r.rounds++
	for addr, failures := range r.remembered {
		if failures < backoffAfter || r.rounds%backoffEvery == 0 {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// join joins the process at addr, unless it is a member already, and records a failure.
func (r *group) join(ctx context.Context, addr string) {
	if ctx.Err() != nil || r.hasMemberAt(addr) {
		return
	}
	_, err := r.list.Join([]string{addr})
	if err == nil {
		return
	}
	// A process with other keys did answer, so it gets its own diagnosis; see HasWrongKeys and AloneWarning.
	if isKeyMismatch(err.Error()) {
		now := time.Now()
		r.keyMismatchAt.Store(&now)
	} else {
		r.joinFailed.Store(true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// Only remembered addresses are counted. Seeds are tried forever.
	if failures, ok := r.remembered[addr]; ok {
		r.remembered[addr]++
		if failures >= maxFailures {
			delete(r.remembered, addr)
		}
	}
}

// hasMemberAt reports whether a live member, possibly this one, has the address.
func (r *group) hasMemberAt(addr string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if p.alive && p.addr == addr {
			return true
		}
	}
	return false
}

// resolve returns the addresses that addr resolves to, or none if it does not resolve now. A host name may stand for
// several processes, and for other ones in the next search.
func (r *group) resolve(ctx context.Context, addr string) []string {
	ctx, stop := context.WithTimeout(ctx, dialTimeout)
	defer stop()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil
	}
	hosts, err := r.lookup(ctx, host)
	if err != nil {
		r.joinFailed.Store(true)
		return nil
	}
	addrs := make([]string, 0, len(hosts))
	for _, h := range hosts {
		addrs = append(addrs, net.JoinHostPort(h, port))
	}
	return addrs
}
