package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Limit (go): Idle time of an entity: {}. The entity ends. Setting: `Kind.Idle`.
const defaultIdle = 2 * time.Minute // If a kind sets none.

var errRemoved = errors.New("its kind was removed from its node")

// A Kind is what a host needs to know of a cluster.Kind, which documents the fields.
type Kind struct {
	Name      string
	Idle      time.Duration
	Max       int
	MaxEnding int
	Rebalance bool
	PerOwner  bool
	IsUniform bool                               // All keys have the same endpoints.
	Allow     func(caller identity.ActorID) bool // If nil, only this node may start entities.
	Admit     func(caller identity.ActorID, key string) error
	Serve     func(ctx context.Context, own *nurseries.Scope, arg []byte) ([]driver.Endpoint, error)
}

// A hosted is a kind on one node.
type hosted struct {
	Kind
	host      *Host
	pace      *engine.Pace  // nil without MaxEnding.
	rebalance rebalancePlan // It belongs to the goroutine that moves entities.
	notes     endpointNotes

	// The mutex of the host guards these fields.
	count   int                    // Its entities, from the claim to the end.
	slots   int                    // Those of them that count for Max.
	owned   map[string]int         // The slots of each owner.
	longest map[string][]candidate // Some that are the next to give way, the first last; see listOf.
}

// Add lets the node run entities of a kind. If other nodes may start them, it spawns a host, which also gets the
// endpoints more. remove ends these entities when their calls have finished, and waits for that.
func (h *Host) Add(ctx context.Context, kind Kind, more []driver.Endpoint) (remove func(context.Context) error, err error) {
	kind.Idle = cmp.Or(kind.Idle, defaultIdle)
	k := &hosted{Kind: kind, host: h, pace: engine.NewPace(kind.MaxEnding)}
	h.mu.Lock()
	isTaken := h.kinds[k.Name] != nil
	if !isTaken {
		h.kinds[k.Name] = k
	}
	h.mu.Unlock()
	if isTaken {
		return nil, fmt.Errorf("%w: the node has it already", fault.ErrMisuse)
	}
	var actor *engine.Actor
	if k.Allow != nil {
		// The host must outlast a term in which the caller runs.
		if actor, err = h.node.Spawn(engine.WithTerm(ctx, nil), HostName(k.Name), slices.Concat(more, k.endpoints()), nil); err != nil {
			return nil, errors.Join(err, k.remove(ctx, nil))
		}
	}
	return func(ctx context.Context) error { return k.remove(ctx, actor) }, nil
}

// kind returns the kind with that name, or nil.
func (h *Host) kind(name string) *hosted {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.kinds[name]
}

// remove undoes [Host.Add]. actor is the host, or nil.
func (k *hosted) remove(ctx context.Context, actor *engine.Actor) error {
	h := k.host
	h.mu.Lock()
	if h.kinds[k.Name] == k {
		delete(h.kinds, k.Name)
	}
	h.mu.Unlock()
	if actor != nil {
		h.node.CancelActor(actor, driver.NewCancel(h.node.ID, errRemoved))
	}
	isEnding := make(map[*entity]bool)
	for {
		left := k.entities()
		if len(left) == 0 {
			return nil
		}
		for _, e := range left {
			if e.isUp() && !isEnding[e] { // Those that still start get their turn in a later round.
				isEnding[e] = true
				e.term.EndAtPace(func() { e.cancelFor(errRemoved) })
			}
		}
		if err := sleep.For(ctx, engine.DrainPoll); err != nil {
			return fmt.Errorf("%d entities of kind %q still run: %w", len(left), k.Name, err)
		}
	}
}

// entities returns the entities of k, also those that start or end.
func (k *hosted) entities() (all []*entity) {
	k.host.mu.RLock()
	defer k.host.mu.RUnlock()
	if k.count == 0 {
		return nil
	}
	for _, e := range k.host.entities {
		if e.kind == k {
			all = append(all, e)
		}
	}
	return all
}

// admit returns why caller may not use the entity of r, or nil.
func (k *hosted) admit(caller identity.ActorID, owner, key string) error {
	if k.PerOwner && spread.OwnerOf(caller.Name) != owner {
		return notAllowedError{fmt.Errorf("this entity belongs to %q, and not to %q", owner, spread.OwnerOf(caller.Name))}
	}
	if k.Admit != nil {
		if err := k.Admit(caller, key); err != nil {
			return notAllowedError{err}
		}
	}
	return nil
}

// A notAllowedError says that an entity refuses a caller.
type notAllowedError struct{ error }

// Unwrap returns the reason.
func (e notAllowedError) Unwrap() error { return e.error }

// ErrorType returns the label by which gateways recognize the error.
func (notAllowedError) ErrorType() string { return spread.TypeNotAllowed }
