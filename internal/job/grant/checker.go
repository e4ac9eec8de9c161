package grant

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	// freshTime is how long an answer about a token stands before its next use asks again.
	freshTime = time.Second
	// staleTime is the age of an answer from which a request waits for the next one.
	staleTime = 2 * time.Second
	// outageTime is that age after a question without an answer. So an outage hardly slows jobs down.
	outageTime = 10 * time.Second
	// maxCached is how many origins a checker remembers. Beyond that, it forgets any one of them.
	maxCached = 10_000
)

// The reasons for which the token of a job ends before that job.
var (
	errRevoked = errors.New("the token that has started this job was revoked")
	errExpired = errors.New("the token that has started this job has expired")
)

// A Checker knows which origins are still valid. It asks only about those that are in use, with one question at a time
// for each. While nobody answers, the last answer stands until the token's expiry. It is safe for concurrent use.
type Checker struct {
	life   context.Context
	stop   context.CancelFunc
	asking sync.WaitGroup

	mu    sync.Mutex // Guards cache, its entries, and the end of life.
	cache map[Origin]*cacheEntry
}

// A cacheEntry is what a checker knows about one origin.
type cacheEntry struct {
	checkResult
	at   time.Time     // When the last question ended, or zero.
	open *pendingCheck // nil unless a question is open.
}

// A pendingCheck is an open question.
type pendingCheck struct {
	done   chan struct{}
	result checkResult // It is set before done is closed.
}

// A checkResult is the result of all questions about one origin.
type checkResult struct {
	origin     Origin        // It is listed as soon as the registrars have shown its token.
	standing   keys.Standing // The last one that was certain.
	isAnswered bool          // The last question has had a certain answer.
	isExtended bool          // The token was valid after the expiry that origin has.
}

// NewChecker returns a checker that knows nothing. The caller must close it.
func NewChecker() *Checker {
	c := &Checker{cache: make(map[Origin]*cacheEntry)}
	c.life, c.stop = context.WithCancel(context.Background())
	return c
}

// Close cancels the background checks of tokens, and waits for them. The lock ensures that no new check starts after
// the cancel. Close may be called twice.
func (c *Checker) Close() {
	c.mu.Lock()
	c.stop()
	c.mu.Unlock()
	c.asking.Wait()
}

// IsListed reports whether the registrars have had token. Once they have said so, it does not ask again.
func (c *Checker) IsListed(ctx context.Context, n *cluster.Node, token keys.Ref) bool {
	return c.isListed(ctx, nodeSource{n}, Origin{Ref: token})
}

// isListed reports whether the registrars ever knew the token of o. That cannot become false again, so a cached yes
// needs no request.
func (c *Checker) isListed(ctx context.Context, from source, o Origin) bool {
	c.mu.Lock()
	isKnown := c.entryFor(o).origin.IsListed
	c.mu.Unlock()
	return isKnown || c.check(ctx, from, o).origin.IsListed
}

// Admit checks a request of the job of g. It fails if the job's origin, the client token that started the job, is
// revoked or expired. The returned context passes that origin on to the requested work. A job without an origin is
// always admitted.
func (c *Checker) Admit(ctx context.Context, n *cluster.Node, g *Grant) (context.Context, error) {
	o, ok := parseOrigin(g.Origin)
	if !ok {
		return ctx, nil
	}
	if o.IsOnlyProof {
		return o.Attach(ctx), nil
	}
	f := c.check(ctx, nodeSource{n}, o)
	return f.origin.Attach(ctx), f.err()
}

// Watch returns a function that reports, without blocking, whether the client token that started the job of g is
// revoked or expired. Watch returns nil if the job has no such token.
func (c *Checker) Watch(n *cluster.Node, g *Grant) func() error {
	o, ok := parseOrigin(g.Origin)
	if !ok || o.IsOnlyProof {
		return nil
	}
	return func() error { return c.peekAndRefresh(nodeSource{n}, o).err() }
}

// check returns the status of the token o for a new request. It uses the cached result, or waits for a refresh if that
// is older than staleTime. After an unanswered check the longer outageTime applies, so that jobs are hardly slowed down
// while the registrars or the gateway that know the token are unreachable.
func (c *Checker) check(ctx context.Context, from source, o Origin) checkResult {
	// This also starts the refresh that await waits for.
	v := c.peekAndRefresh(from, o)
	if age := time.Since(v.at); age >= outageTime || v.isAnswered && age >= staleTime {
		return v.await(ctx)
	}
	return v.checkResult
}

// await waits for the pending refresh of a token's status, and returns its result. If none is pending, or ctx ends
// first, it returns the cached result.
func (v cacheEntry) await(ctx context.Context) checkResult {
	if v.open == nil {
		return v.checkResult
	}
	select {
	case <-v.open.done:
		return v.open.result
	case <-ctx.Done():
		return v.checkResult
	}
}

// peekAndRefresh returns the cached status of the token o without waiting. If that is older than freshTime, it starts a
// refresh in the background, unless one is running or c is closed.
func (c *Checker) peekAndRefresh(from source, o Origin) cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.entryFor(o)
	if time.Since(v.at) >= freshTime && v.open == nil && c.life.Err() == nil {
		v.open = &pendingCheck{done: make(chan struct{})}
		last := v.checkResult
		c.asking.Go(func() { c.record(v, last.renew(c.life, from)) })
	}
	return *v
}

// entryFor returns the cache entry for o, and creates it if necessary. A full cache evicts an arbitrary entry. c.mu is
// held.
func (c *Checker) entryFor(o Origin) *cacheEntry {
	if v := c.cache[o]; v != nil {
		return v
	}
	for other := range c.cache {
		if len(c.cache) < maxCached {
			break
		}
		delete(c.cache, other)
	}
	v := &cacheEntry{checkResult: checkResult{origin: o}}
	c.cache[o] = v
	return v
}

// record stores the result of a refresh in the cache entry v, and wakes the requests that wait for it.
func (c *Checker) record(v *cacheEntry, f checkResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v.checkResult, v.at = f, time.Now()
	v.open.result = f
	close(v.open.done)
	v.open = nil
}

// renew asks whether the token is still valid, and returns f updated with the answer. Without a certain answer, the
// previous status stays.
//
// If the registrars never knew the token, the gateway that admitted it decides. Otherwise one registrar's rejection
// counts only if no other registrar accepts the token.
func (f checkResult) renew(ctx context.Context, from source) checkResult {
	// Prefix is the start of the token's hash. With NeedsLabel, the token counts only if the token file gives it a
	// name.
	q := question{Prefix: f.origin.Prefix, NeedsLabel: f.origin.NeedsLabel}
	s := from.askRegistrar(ctx, q)
	switch {
	// Either answer shows that the registrars know the token, which IsListed records for good.
	case s == keys.Valid, s == keys.Expired:
		f.origin.IsListed = true
	// The registrars never knew the token, and there is no gateway to ask.
	case !f.origin.IsListed && f.origin.Gateway == identity.UUID{}:
		s = keys.Unsure
	case !f.origin.IsListed:
		s = from.askGateway(ctx, f.origin.Gateway, q)
	}
	// One registrar's token file or clock may differ from the others. With OnlyValid, only those that accept reply.
	if f.origin.IsListed && (s == keys.Missing || s == keys.Expired) {
		q.OnlyValid = true
		if from.askAllRegistrars(ctx, q) == keys.Valid {
			s = keys.Valid
		}
	}
	f.isAnswered = s != keys.Unsure
	if f.isAnswered {
		f.standing = s
		// A token that is valid after its recorded expiry was extended, so that expiry must not end it during an
		// outage.
		f.isExtended = s == keys.Valid && f.origin.HasExpired(time.Now())
	}
	return f
}

// err returns an error if the token is revoked or expired. If the latest check got no definite answer from a registrar
// or gateway, the expiry recorded with the job decides, unless the token was seen to be valid after that time
// (isExtended).
func (f checkResult) err() error {
	switch {
	// A token is revoked by removing it from the token file.
	case f.standing == keys.Missing:
		return errRevoked
	case f.standing == keys.Expired, !f.isAnswered && !f.isExtended && f.origin.HasExpired(time.Now()):
		return errExpired
	}
	return nil
}
