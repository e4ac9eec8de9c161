package entity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

const (
	maxLocations = 1 << 16          // How many entities of other nodes a router remembers.
	hostTimeout  = 30 * time.Second // How long a call waits for a host after the last one has gone.
)

// A Router finds the actors behind routes, for the callers of one node.
type Router struct {
	Host  *Host // That of the same node.
	calls atomic.Uint64

	mu         sync.Mutex                  // Guards what follows, and the sequencers.
	locations  map[string]location         // By the name of the entity.
	sequencers map[sequencerKey]*sequencer // While calls use them.
	kinds      map[string]keyRule          // Has the kinds that have had a host.
}

// A location is where an entity ran when it was last asked for.
type location struct {
	actor    identity.ActorID
	isAtHost bool // A host has named the actor. Otherwise the registry has.
}

// A finalError ends a search, because waiting cannot help.
type finalError struct{ error }

// A NoHost says that no node starts entities of a kind. It matches [fault.ErrNotFound].
type NoHost struct{ kind string }

// Error says what a node needs.
func (e NoHost) Error() string {
	return fmt.Sprintf("%v: no node starts entities of kind %q: one needs it in Config.Kinds, with an Allow such as cluster.AllowAll, or as a pool with per_key", fault.ErrNotFound, e.kind)
}

// Unwrap returns [fault.ErrNotFound].
func (NoHost) Unwrap() error { return fault.ErrNotFound }

// IsNoHost lets the manager of runs, which cannot import this package, recognize the error.
func (NoHost) IsNoHost() {}

// A search is the state of one call of [Router.Follow].
type search struct {
	*Router
	node      *engine.Node
	asked     *Route // As the caller has given it.
	route     *Route // That of the caller's owner, if each has its own keys.
	key       sequencerKey
	sequencer *sequencer
	call      orderedCall
	isRepeat  bool      // Caches are not to be trusted.
	unvoted   int       // How many answers have said that no registrar votes.
	lacking   int       // How many hosts have lacked the endpoint for the route, in the last round.
	unhosted  time.Time // Since when the kind has no host, or zero.
	endpoint  string    // See [Router.Follow].
	*inquiry            // nil until a host is asked, which most calls never do.
}

// An inquiry is what a search asks of hosts, and has learned from them.
type inquiry struct {
	began    time.Time
	wants    []string          // The endpoints that the hosts are asked for just now. It may be empty.
	unfit    []identity.UUID   // The hosts that have lacked them.
	refusers []identity.NodeID // The nodes whose Serve has refused the key.
	refusal  error             // The error of the first of them.
}

// known returns the actor of the route if no question is needed for that. It saves the probe if the actor's node was
// just heard.
func (s *search) known(ctx context.Context) (id identity.ActorID, ok bool) {
	if s.route.IsEntity {
		if id, ok = s.Host.find(s.route.Name); ok {
			return id, true
		}
		return s.recall(ctx)
	}
	if s.isRepeat {
		return id, false
	}
	id, err := s.node.Registry.Query(ctx, s.route.Name)
	return id, err == nil && s.node.Links.HasHeard(id.Node)
}

// resolve returns the actor to try next, which it starts or waits for.
func (s *search) resolve(ctx context.Context) (id identity.ActorID, err error) {
	if !s.route.IsEntity {
		if err = identity.CheckName(s.route.Name); err != nil {
			return id, finalError{err}
		}
		return s.node.WaitFor(ctx, s.route.Name)
	}
	if s.inquiry == nil {
		s.inquiry = &inquiry{began: time.Now()}
	}
	hosts, err := s.hostsOf(ctx, s.route.Kind)
	switch {
	case err != nil:
		return id, err
	case len(hosts) == 0:
		return s.withoutHost(ctx, hosts, s.lackHost())
	}
	s.unhosted = time.Time{}
	s.reroute()
	id, err = s.askFitHosts(ctx, hosts)
	if s.lacking >= len(hosts) {
		s.learnRule(ctx, s.route.Kind, hosts)
		if s.reroute() {
			return s.askFitHosts(ctx, hosts)
		}
	}
	return id, err
}

// recall returns the actor that the entity had, if its node is certain to answer. A call to a node that is gone could
// not be repeated. A node that drains leaves the registry some time before it stops answering.
func (s *search) recall(ctx context.Context) (id identity.ActorID, ok bool) {
	s.mu.Lock()
	p, ok := s.locations[s.route.Name]
	s.mu.Unlock()
	if !ok || s.isRepeat || !s.node.Links.HasHeard(p.actor.Node) {
		return id, false
	}
	if !p.isAtHost {
		id, err := s.node.Registry.Query(ctx, s.route.Name)
		return id, err == nil && id.Equal(p.actor)
	}
	hosts, _ := s.node.Registry.QueryAll(ctx, HostName(s.route.Kind)) // After an error, there are none.
	return p.actor, slices.ContainsFunc(hosts, func(h discovery.Entry) bool { return h.Actor.Node == p.actor.Node })
}

// remember notes where the entity runs, and returns its actor. At the limit, it forgets some other entity.
func (s *search) remember(p location) identity.ActorID {
	if p.actor.Node == s.node.ID.Node {
		return p.actor
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locations == nil {
		s.locations = make(map[string]location)
	}
	for name := range s.locations {
		if len(s.locations) < maxLocations {
			break
		}
		delete(s.locations, name)
	}
	s.locations[s.route.Name] = p
	return p.actor
}

// hostsOf returns the hosts of a kind.
func (r *Router) hostsOf(ctx context.Context, kind string) (hosts []identity.ActorID, err error) {
	n := r.Host.node
	if k := r.Host.kind(kind); k != nil && k.Allow == nil {
		hosts = []identity.ActorID{n.ID}
	} else if identity.CheckName(HostName(kind)) == nil {
		entries, err := n.Registry.QueryAll(ctx, HostName(kind))
		if err != nil && !errors.Is(err, fault.ErrNotFound) {
			return nil, err
		}
		for _, e := range entries {
			hosts = append(hosts, e.Actor)
		}
	}
	if len(hosts) > 0 {
		r.setRule(kind, unknownKeys)
	}
	return hosts, nil
}

// lackHost returns the error for a kind without hosts. If the kind has had one, its replacement may be starting, so the
// error is not final at first.
func (s *search) lackHost() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := NoHost{s.route.Kind}
	_, wasHosted := s.kinds[s.route.Kind]
	if s.unhosted = cmp.Or(s.unhosted, time.Now()); wasHosted && time.Since(s.unhosted) < hostTimeout {
		return err
	}
	return finalError{err}
}

// byRank compares hosts by the order in which all nodes ask them for the entity with that name (rendezvous hashing).
func byRank(name string) func(a, b identity.ActorID) int {
	rank := func(host identity.ActorID) uint64 {
		sum := sha256.Sum256(append(host.Node.UUID[:], name...))
		return binary.BigEndian.Uint64(sum[:])
	}
	return func(a, b identity.ActorID) int { return cmp.Compare(rank(a), rank(b)) }
}

// askHosts asks one host after the other, until one of them decides. It returns errUnfit if there is no hope for a host
// with the wanted endpoints.
func (s *search) askHosts(ctx context.Context, hosts []identity.ActorID) (id identity.ActorID, err error) {
	var obstacle error
	var denial string
	var passed []identity.NodeID // Hosts that are unable or unfit.
	hasUnfit, hasHope := false, false
	s.lacking = 0
	for _, host := range hosts {
		if slices.Contains(s.refusers, host.Node) {
			continue
		}
		if len(s.wants) > 0 && slices.Contains(s.unfit, host.UUID) {
			hasUnfit = true
			continue
		}
		a, err := s.askAfter(ctx, host, passed)
		if err == nil && a.Verdict == held && a.Holder != host.Node {
			if at := slices.IndexFunc(hosts, func(h identity.ActorID) bool { return h.Node == a.Holder }); at >= 0 && !slices.Contains(s.refusers, a.Holder) {
				obstacle = errors.New(a.Why) // If the holder refuses the key, this host may take it in the next round.
				hasHope = true
				a, err = s.ask(ctx, hosts[at])
			}
		}
		hasHope = hasHope || a.IsPromising
		switch {
		case err != nil:
			return id, err
		case a.Verdict == denied:
			denial = cmp.Or(denial, a.Why)
		case a.Verdict == unfit:
			hasUnfit, passed = true, append(passed, host.Node)
		case a.Verdict == unable:
			obstacle = a.obstacle()
			passed = append(passed, host.Node)
		default:
			if id, err = s.use(ctx, a); err != errRefused { //nolint:errorlint // It is never wrapped.
				return id, err
			}
		}
	}
	switch {
	case hasUnfit && !hasHope && s.refusal != nil:
		return id, finalError{s.refusal}
	case hasUnfit && !hasHope:
		return id, errUnfit
	case obstacle != nil:
		return s.withoutHost(ctx, hosts, obstacle)
	case s.refusal != nil:
		return id, finalError{s.refusal}
	}
	return id, finalError{fmt.Errorf("%w: no node starts entities of kind %q for %v: %s", fault.ErrNotFound, s.route.Kind, s.node.Self(ctx), denial)}
}

// askAfter sends the request to a host that comes after the unable hosts passed, and waits for the start. A full host
// claims the name before it refuses, so askAfter waits a moment for the name to be free. Asking that host again would
// only renew its claim.
func (s *search) askAfter(ctx context.Context, host identity.ActorID, passed []identity.NodeID) (answer, error) {
	for pause := firstPause; ; pause *= 2 {
		a, err := s.ask(ctx, host)
		isHeldByUnableHost := err == nil && a.Verdict == held && slices.Contains(passed, a.Holder)
		if !isHeldByUnableHost || pause > maxPause || sleep.For(ctx, pause) != nil {
			return a, err
		}
	}
}

var errRefused = errors.New("a node has refused to start it")

// use returns the actor to which an answer leads.
func (s *search) use(ctx context.Context, a answer) (id identity.ActorID, err error) {
	switch a.Verdict {
	case running:
		return s.remember(location{a.Actor, true}), nil
	case held: // The holder is no host: it drains, is gone, or has the kind without an Allow.
		if id, err = s.node.Registry.Find(ctx, s.route.Name); err == nil {
			return s.remember(location{actor: id}), nil
		}
	case failed:
		failure, bad := s.node.Unmarshal(a.Failure, a.Actor)
		err = fmt.Errorf("start %q: %w", s.route.Name, cmp.Or(bad, failure))
		if _, isCancel := fault.Cancellation(failure); isCancel || !errors.Is(err, fault.ErrBusy) && !errors.Is(err, fault.ErrDraining) {
			return id, finalError{err}
		}
		s.refusers, s.refusal = append(s.refusers, a.Actor.Node), cmp.Or(s.refusal, err)
		return id, errRefused
	case noVoter:
		if s.unvoted++; s.unvoted > 1 { // The first claim may have met registrars that were just starting.
			return id, finalError{fmt.Errorf("%w: %s", fault.ErrUnreachable, a.Why)}
		}
	case later, unable, denied, unfit:
	}
	return id, errors.New(a.Why)
}

// withoutHost is called if none of hosts starts the entity now, and returns obstacle unless there is another way. The
// entity may still run on a node that drains. And if this node drains, it starts the entities that its work needs.
func (s *search) withoutHost(ctx context.Context, hosts []identity.ActorID, obstacle error) (id identity.ActorID, err error) {
	if len(hosts) == 0 { // The search may end here, so it must not miss an entity that has just started.
		id, err = engine.LookUp(ctx, s.node, s.route.Name, s.node.Registry.Find)
	} else {
		id, err = s.node.Registry.Find(ctx, s.route.Name)
	}
	if err == nil {
		return s.remember(location{actor: id}), nil
	}
	isHost := slices.ContainsFunc(hosts, func(h identity.ActorID) bool { return h.Node == s.node.ID.Node })
	if !isHost || !s.node.IsDraining() {
		return id, obstacle
	}
	if engine.TermOf(ctx) == nil && !s.node.IsWorking() { // The drain waits for no work that could need the entity.
		return id, obstacle
	}
	s.wants = nil // No other host is left, and a missing endpoint must not hold up the drain.
	a, err := s.askHere(ctx, true)
	if err != nil {
		return id, err
	}
	if id, err = s.use(ctx, a); err == errRefused { //nolint:errorlint // It is never wrapped.
		err = finalError{s.refusal}
	}
	return id, err
}

// ask sends the request to a host, and waits for the start. If the host is going or gone, the verdict is unable.
func (s *search) ask(ctx context.Context, host identity.ActorID) (a answer, err error) {
	for {
		a, err = s.askOnce(ctx, host)
		if a.Verdict == unfit && !slices.Contains(s.unfit, host.UUID) {
			s.unfit = append(s.unfit, host.UUID)
		}
		if err != nil || a.Why != stillStarting {
			return a, err
		}
	}
}

// askHere asks the host of this node without a call. A panic in the Allow or Admit of the kind fails only the search, as
// it does on another node.
func (s *search) askHere(ctx context.Context, isNeeded bool) (a answer, err error) {
	shutdown.Guard(func() error {
		a, err = s.Host.provide(ctx, *s.node.Caller(ctx), s.route, s.wants, isNeeded)
		return nil
	}, func(panicked error) {
		if panicked != nil {
			err = finalError{fmt.Errorf("start %q: %w", s.route.Name, panicked)}
		}
	})
	return a, err
}

func (s *search) askOnce(ctx context.Context, host identity.ActorID) (a answer, err error) {
	if host.Node == s.node.ID.Node {
		return s.askHere(ctx, false)
	}
	arg, err := value.Marshal(request{[]byte(s.route.Key), s.route.Arg, s.wants})
	if err != nil {
		return a, finalError{err}
	}
	result, _, err := s.node.Call(ctx, &engine.Call{Actor: host, Endpoint: ruleFor(s.route.Owner != "").endpoint(), Arg: arg})
	if err == nil {
		err = value.Unmarshal(result, &a)
	}
	if err != nil {
		return s.answerFor(ctx, host, err)
	}
	s.setRule(s.route.Kind, ruleFor(s.route.Owner != ""))
	return a, nil
}

// answerFor returns the answer that stands for err, the failure of a call to host, or else the error for the search.
func (s *search) answerFor(ctx context.Context, host identity.ActorID, err error) (a answer, _ error) {
	switch {
	case ctx.Err() != nil:
		return a, err
	case errors.Is(err, fault.ErrNoEndpoint):
		s.lacking++
		const why = "node %v differs from the others in whether owners share keys"
		return answer{Verdict: denied, Why: fmt.Sprintf(why, host.Node)}, nil
	case errors.As(err, new(*fault.LinkLost)), errors.As(err, new(*fault.Canceled)),
		slices.ContainsFunc(passing, func(why error) bool { return errors.Is(err, why) }):
		// It may be the only one with the endpoint. A host that is gone soon leaves the list.
		return answer{Verdict: unable, Why: err.Error(), IsPromising: time.Since(s.began) < hostTimeout}, nil
	}
	return a, finalError{fmt.Errorf("start %q: %w", s.route.Name, err)}
}

// passing are the errors of a host that another host, or time, may cure.
var passing = []error{fault.ErrBusy, fault.ErrDraining, fault.ErrClosed, fault.ErrNotFound, fault.ErrUnreachable}
