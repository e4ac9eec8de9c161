package lease

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/transport"
)

const (
	maxUnsent  = 64 // How many requests wait for a blocked bus. Further ones are lost, and repeated later.
	staleTries = 4  // How often Try raises its fencing number.
	closePoll  = 5 * time.Millisecond
)

// A RefusalError says why a node did not get a name. It matches [fault.ErrBusy] if the name may soon be free, and
// [fault.ErrUnreachable] if registrars are missing.
type RefusalError struct {
	Name    string
	Reason  Reason
	Holder  identity.NodeID // With the reason Held.
	Problem string          // Why a registrar does not vote, or empty.
}

// Error says what stands in the way.
func (r *RefusalError) Error() string {
	var why string
	switch {
	case r.Reason == Held:
		why = fmt.Sprintf("node %v holds it", r.Holder)
	case r.Reason == Stale:
		why = "another node was faster"
	case r.Problem != "":
		why = r.Problem
	case r.Reason == Starting:
		why = "a registrar has just started, and waits until earlier leases have expired"
	case r.Reason == Ahead:
		why = "the clocks of the registrars differ too much; set them"
	case r.Reason == NoMajority:
		why = "no majority of the registrars answers"
	default:
		why = "no registrar answers that grants names; check the servers with tandem check"
	}
	return fmt.Sprintf("name %q: %s", r.Name, why)
}

// Unwrap returns the kind of the refusal.
func (r *RefusalError) Unwrap() error {
	if r.Reason <= NoMajority {
		return fault.ErrUnreachable
	}
	return fault.ErrBusy
}

// A ClientConfig says how a node holds names.
type ClientConfig struct {
	Bus    transport.Bus
	Realm  string
	Node   identity.NodeID
	Lease  time.Duration // If zero, [Default].
	Margin time.Duration // How long work may take to end after its term; at most [MaxMargin] counts.
}

// A Client holds the names of one node. It uses neither the bus nor a goroutine before the first claim.
type Client struct {
	cfg    ClientConfig
	unsent chan request
	wg     sync.WaitGroup

	mu      sync.Mutex // Guards the fields below.
	holder  *holder
	clock   clock
	holds   map[*term]*Hold
	waiters map[string]map[chan struct{}]bool // By name; each is woken when the name becomes free.
	timer   *time.Timer                       // nil before the first claim.
	stop    func()                            // Ends the subscription; nil before the first claim.
	closing bool                              // It begins no more claims.
	closed  bool
}

// A Hold is one term of a name.
type Hold struct {
	client  *Client
	term    *term
	decided chan struct{} // Closed, and set to nil, when the claim has succeeded or failed.
	lost    func(error)   // nil once it has been called.
}

// NewClient returns a client, which the caller must close.
func NewClient(cfg ClientConfig) *Client {
	cfg.Lease = cmp.Or(cfg.Lease, Default)
	return &Client{
		cfg: cfg, unsent: make(chan request, maxUnsent), holder: newHolder(cfg.Node, cfg.Lease, cfg.Margin),
		holds: make(map[*term]*Hold), waiters: make(map[string]map[chan struct{}]bool),
	}
}

// Try claims name once. The caller must release the Hold. If the lease runs out before that, lost is called with the
// reason; it must not block. If the name is not granted, the error is a [*RefusalError].
func (c *Client) Try(ctx context.Context, name string, lost func(error)) (*Hold, error) {
	return c.try(ctx, name, false, lost)
}

// Take claims name (see [Client.Try]), and waits until it is granted or ctx is done. It passes each refusal to refused,
// and gives up if that returns an error.
func (c *Client) Take(ctx context.Context, name string, lost func(error), refused func(*RefusalError) error) (*Hold, error) {
	free := make(chan struct{}, 1)
	defer c.await(name, free)()
	for pause := splitWait; ; pause = min(2*pause, c.holder.round()) {
		h, err := c.try(ctx, name, true, lost)
		r, ok := err.(*RefusalError) //nolint:errorlint // The cause of ctx may wrap another refusal.
		if !ok {
			return h, err
		}
		if err := refused(r); err != nil {
			return nil, err
		}
		select {
		case <-free:
		case <-time.After(pause/2 + rand.N(pause/2)): // Rivals must not meet again.
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// await wakes free whenever name may have become free, until stop is called.
func (c *Client) await(name string, free chan struct{}) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiters[name] == nil {
		c.waiters[name] = make(map[chan struct{}]bool)
	}
	c.waiters[name][free] = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiters[name], free)
		if len(c.waiters[name]) == 0 {
			delete(c.waiters, name)
		}
	}
}

// wake tells those who wait for name to try again. The caller holds the lock.
func (c *Client) wake(name string) {
	for free := range c.waiters[name] {
		select {
		case free <- struct{}{}:
		default:
		}
	}
}

func (c *Client) try(ctx context.Context, name string, waits bool, lost func(error)) (*Hold, error) {
	for tries := 1; ; tries++ {
		decided := make(chan struct{})
		h, err := c.begin(name, waits, decided, lost)
		if err != nil {
			return nil, err
		}
		select {
		case <-decided:
		case <-ctx.Done():
			h.Release("its node no longer wanted it")
			return nil, context.Cause(ctx)
		}
		c.mu.Lock()
		failed := h.term.attempt
		c.mu.Unlock()
		if failed == nil {
			return h, nil
		}
		if against := failed.refusal; against.Reason != Stale || tries == staleTries {
			return nil, &RefusalError{name, against.Reason, against.Holder, failed.problem}
		}
	}
}

// begin sends a claim.
func (c *Client) begin(name string, waits bool, decided chan struct{}, lost func(error)) (h *Hold, err error) {
	c.do(func(now time.Duration) {
		if err = c.start(); err != nil {
			return
		}
		t := c.holder.take(now, name, waits)
		if t == nil {
			err = &RefusalError{Name: name, Reason: Held, Holder: c.cfg.Node}
			return
		}
		h = &Hold{client: c, term: t, decided: decided, lost: lost}
		c.holds[t] = h
	})
	return h, err
}

// start connects the client to the bus, unless that has been done. The caller holds the lock.
func (c *Client) start() (err error) {
	if c.closing {
		return fault.ErrClosed
	}
	if c.stop != nil {
		return nil
	}
	if c.stop, err = c.cfg.Bus.Subscribe(inbox(c.cfg.Node.UUID), "", c.receive); err != nil {
		return fmt.Errorf("listen to the registrars: %w", err)
	}
	if bus, ok := c.cfg.Bus.(interface{ OnRestore(f func()) (stop func()) }); ok {
		unsubscribe, unwatch := c.stop, bus.OnRestore(func() { c.do(c.holder.repeat) })
		c.stop = func() { unsubscribe(); unwatch() }
	}
	c.timer = time.AfterFunc(never, func() { c.do(c.holder.tick) })
	c.wg.Go(c.send) // A publish may block, and must not delay the end of a term.
	return nil
}

func (c *Client) send() {
	for r := range c.unsent {
		subject := requestSubject(c.cfg.Realm, c.cfg.Node.UUID.String())
		if r.Voter == "" {
			subject = searchSubject(c.cfg.Realm)
		}
		_ = c.cfg.Bus.Publish(subject, "", r.encode()) // The holder repeats what is not answered.
	}
}

func (c *Client) receive(_, _ string, data []byte) {
	var a answer
	if cbor.Unmarshal(data, &a) != nil || !a.isValid() {
		return
	}
	c.do(func(now time.Duration) {
		c.wake(a.Free)
		c.holder.receive(now, &a)
	})
}

// do calls f under the lock, and then carries out what the holder has decided.
func (c *Client) do(f func(now time.Duration)) {
	var ended []func()
	c.mu.Lock()
	now := c.clock.now()
	c.holder.fit(c.cfg.Bus.MaxPayload())
	f(now)
	for _, t := range c.holder.changes {
		if h := c.holds[t]; h != nil {
			ended = append(ended, h.update()...)
		}
	}
	if !c.closed && c.timer != nil {
		for _, r := range c.holder.requests {
			select {
			case c.unsent <- r:
			default:
			}
		}
		c.timer.Reset(c.holder.next() - now)
	}
	c.holder.changes, c.holder.requests = nil, nil
	c.mu.Unlock()
	for _, tell := range ended {
		tell()
	}
}

// update follows a change of the term. It returns what must be called without the lock.
func (h *Hold) update() []func() {
	if h.decided != nil {
		close(h.decided)
		h.decided = nil
	}
	if h.term.state == released {
		delete(h.client.holds, h.term)
	}
	tell := h.lost
	if h.term.state != lost || tell == nil {
		return nil
	}
	h.lost = nil
	return []func(){func() { tell(Expired(h.term.name)) }}
}

// Expired returns the reason why a term ends whose lease has run out.
func Expired(name string) error {
	return fmt.Errorf("its lease on %q has run out: no majority of the registrars has renewed it", name)
}

// HasMetVoter reports whether a registrar that votes has ever answered this client.
func (c *Client) HasMetVoter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holder.hasMetVoter
}

// Close waits until the voters have confirmed all releases, or ctx is done. Names that were not released expire. Their
// terms are no longer valid, and their functions lost are not called.
func (c *Client) Close(ctx context.Context) {
	c.do(func(now time.Duration) { // A voter may have granted a claim that is under way, so that needs a release, too.
		for t := range c.holder.taking {
			c.holder.remove(t, "")
			c.holder.changes = append(c.holder.changes, t)
		}
		if !c.closing { // After the first call, no timer would end the wait.
			c.holder.retrySilent()
		}
		c.closing = true
		c.holder.tick(now)
	})
	for owes := true; owes; {
		c.mu.Lock()
		owes = c.holder.owesDrops()
		c.mu.Unlock()
		owes = owes && sleep.For(ctx, closePoll) == nil
	}
	c.do(func(time.Duration) {
		if c.closed {
			return
		}
		c.closed = true
		close(c.unsent)
		if c.stop != nil {
			c.stop()
			c.timer.Stop()
		}
	})
	c.wg.Wait()
}

// Fence returns the fencing number of the term.
func (h *Hold) Fence() uint64 { return h.term.fence }

// IsValid reports whether the node holds the name now. It reads the clock, because after a freeze other goroutines may
// run before the timer that ends the term.
func (h *Hold) IsValid() bool {
	c := h.client
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.closed && c.holder.isValid(c.clock.now(), h.term)
}

// Release frees the name at once, so nothing may run under it any more. Registrars show why.
func (h *Hold) Release(why string) {
	c := h.client
	why = strings.ToValidUTF8(cmp.Or(why[:min(len(why), maxWhy)], "it was released"), "")
	c.do(func(now time.Duration) {
		c.holder.release(now, h.term, why)
		delete(c.holds, h.term)
		c.wake(h.term.name)
	})
}
