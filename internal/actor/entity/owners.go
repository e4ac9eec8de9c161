package entity

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Only the hosts of a kind know whether each owner has its own keys. A router assumes that owners share them, and asks
// if no host has the endpoint for that.

const (
	perOwnerEndpoint = "per-owner"     // A host has it if each owner has its own keys. It does nothing.
	ruleTimeout      = 2 * time.Second // How long a router waits for it before it asks the next host.
)

// A keyRule says whose the keys of a kind are.
type keyRule uint8

const (
	unknownKeys keyRule = iota
	sharedKeys
	ownedKeys
)

func ruleFor(perOwner bool) keyRule {
	if perOwner {
		return ownedKeys
	}
	return sharedKeys
}

// endpoint returns the endpoint through which routers ask for entities.
func (r keyRule) endpoint() string {
	if r == ownedKeys {
		return "owned-entity"
	}
	return "entity"
}

// endpoints returns what the host of k serves for routers.
func (k *hosted) endpoints() []driver.Endpoint {
	all := []driver.Endpoint{k.endpoint()}
	if k.PerOwner {
		nothing := func(context.Context, driver.Peer, []byte) ([]byte, error) { return nil, nil }
		all = append(all, driver.Endpoint{Name: perOwnerEndpoint, Func: nothing})
	}
	return all
}

func (r *Router) rule(kind string) keyRule {
	if k := r.Host.kind(kind); k != nil {
		return ruleFor(k.PerOwner)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.kinds[kind]
}

// setRule records that a kind has a host, and its rule unless that is unknown.
func (r *Router) setRule(kind string, rule keyRule) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kinds == nil {
		r.kinds = make(map[string]keyRule)
	}
	if rule != unknownKeys || r.kinds[kind] == unknownKeys {
		r.kinds[kind] = rule
	}
}

// learnRule records the rule of the first host that answers.
func (r *Router) learnRule(ctx context.Context, kind string, hosts []identity.ActorID) {
	ctx, end := refusals.Probing(ctx)
	defer end()
	for _, host := range hosts {
		ctx, stop := context.WithTimeout(ctx, ruleTimeout)
		_, _, err := r.Host.node.Call(ctx, &engine.Call{Actor: host, Endpoint: perOwnerEndpoint})
		stop()
		if err == nil || errors.Is(err, fault.ErrNoEndpoint) {
			r.setRule(kind, ruleFor(err == nil))
			return
		}
	}
}

// Own returns the route that leads the code in ctx to the entity of route. That is route itself, unless each owner has
// its own keys.
func (r *Router) Own(ctx context.Context, route *Route) *Route {
	if !route.IsEntity {
		return route
	}
	if r.rule(route.Kind) == unknownKeys {
		hosts, _ := r.hostsOf(ctx, route.Kind) // The caller's lookup meets the error again.
		r.learnRule(ctx, route.Kind, hosts)
	}
	if r.rule(route.Kind) == ownedKeys {
		return route.of(spread.OwnerOf(r.Host.node.Caller(ctx).Name))
	}
	return route
}

// reroute makes the route of s follow the rule of its kind, and reports whether it has changed.
func (s *search) reroute() bool {
	switch isOwned := s.asked.IsEntity && s.rule(s.asked.Kind) == ownedKeys; {
	case isOwned == (s.route != s.asked):
		return false
	case isOwned:
		s.route = s.asked.of(s.key.owner)
	default:
		s.route = s.asked
	}
	return true
}
