package entity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/alarm"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// maxEntities is how many entities a node runs. The registry takes a few more actors than that.
//
// Limit (go): Entities on a node: {}. Further ones start on other nodes, or their calls wait.
const maxEntities = 1_000_000

// errCordoned ends the reason why a cordoned host starts no entity.
var errCordoned = errors.New("is cordoned")

// A request asks a host for the actor of an entity.
type request struct {
	Key []byte `cbor:"1,keyasint"` // Not a string, which must be UTF-8.
	Arg []byte `cbor:"2,keyasint,omitempty"`

	Wants []string `cbor:"3,keyasint,omitempty"` // A new entity needs one of these endpoints.
}

// An answer is the result of a request.
type answer struct {
	Verdict verdict          `cbor:"1,keyasint"`
	Actor   identity.ActorID `cbor:"2,keyasint,omitzero"`
	Holder  identity.NodeID  `cbor:"3,keyasint,omitzero"`
	Why     string           `cbor:"4,keyasint,omitempty"`
	Failure []byte           `cbor:"5,keyasint,omitempty"`

	IsPromising bool `cbor:"6,keyasint,omitempty"` // The host cannot start it now, but seems to have a wanted endpoint.
	IsCordoned  bool `cbor:"7,keyasint,omitempty"` // That is why the host is unable.
}

// A cordonError is the obstacle of a host that is cordoned.
type cordonError struct{ error }

// obstacle returns why the host has not started the entity.
func (a *answer) obstacle() error {
	if a.IsCordoned {
		return cordonError{errors.New(a.Why)}
	}
	return errors.New(a.Why)
}

// A verdict says what a router does with an answer. The numbers are a part of the protocol.
type verdict uint8

const (
	later   verdict = iota // Ask again.
	running                // Use Actor.
	held                   // Ask Holder.
	unable                 // Ask another host, because this one drains, is cordoned or is full.
	denied                 // Ask another host, because this one does not allow the caller.
	failed                 // Return Failure, the error of the start.
	noVoter                // Registrars answer, but none of them votes.
	unfit                  // Ask another host, because this one lacks the endpoints. Only a request with Wants gets it.
)

// A Host runs the entities of one node.
type Host struct {
	node   *engine.Node
	born   time.Time
	alive  sync.WaitGroup // Counts the entities, and the goroutines that start them.
	alarms alarm.Clock

	mu       sync.RWMutex // Guards what follows, and additions to alive.
	kinds    map[string]*hosted
	entities map[string]*entity // By name, from the claim to the end.
}

// NewHost returns the host of a node.
func NewHost(node *engine.Node) *Host {
	return &Host{node: node, born: time.Now(), kinds: make(map[string]*hosted), entities: make(map[string]*entity)}
}

// Wait waits until all entities have ended. The node has been closed.
func (h *Host) Wait() {
	h.mu.Lock()
	none := len(h.entities) == 0 // After this, nothing is added.
	h.mu.Unlock()
	if !none {
		h.alive.Wait()
	}
}

// now returns the time since the host was made, which takes less room than a [time.Time].
func (h *Host) now() time.Duration { return time.Since(h.born) }

// endpoint returns the endpoint through which other nodes ask for entities of k.
func (k *hosted) endpoint() driver.Endpoint {
	endpoint := ruleFor(k.PerOwner).endpoint()
	return driver.Endpoint{Name: endpoint, Func: func(ctx context.Context, _ driver.Peer, arg []byte) ([]byte, error) {
		var r request
		if err := value.Unmarshal(arg, &r); err != nil {
			return nil, &fault.BadMessage{What: "argument", Endpoint: endpoint, Want: "a key", Why: err.Error()}
		}
		route := To(k.Name, string(r.Key))
		route.Arg = r.Arg
		call, _ := driver.Current(ctx)
		if k.PerOwner {
			route = route.of(spread.OwnerOf(call.Peer.Name))
		}
		a, err := k.host.provide(ctx, call.Peer, route, validNames(r.Wants), false)
		if err != nil {
			return nil, err
		}
		return value.Marshal(a)
	}}
}

// entity returns the entity with that name, or nil.
func (h *Host) entity(name string) *entity {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.entities[name]
}

// has reports whether e has not ended.
func (h *Host) has(e *entity) bool { return h.entity(e.actor.ID.Name) == e }

// find returns the actor of an entity that runs here. The actor may be about to end.
func (h *Host) find(name string) (id identity.ActorID, ok bool) {
	if e := h.entity(name); e != nil && e.isUp() && !e.term.IsShut() {
		return e.actor.ID, true
	}
	return id, false
}

// provide returns the actor of an entity, which it starts if no node has it. A node that drains starts it only if its own
// work needs it. The start goes on if ctx is done, because other callers may wait for it. The only error is the cause of
// ctx. Unless wants is empty, a new entity needs one of these endpoints.
func (h *Host) provide(ctx context.Context, caller identity.ActorID, r *Route, wants []string, isNeeded bool) (a answer, err error) {
	defer func() {
		a.IsPromising = a.Verdict == unable && h.kind(r.Kind).isPromising(wants)
	}()
	e, isNew := h.entity(r.Name), false
	if e == nil {
		k := h.kind(r.Kind)
		if refusal, isRefused := h.refuse(k, caller, r); isRefused {
			return refusal, nil
		}
		if k.isUnfit(wants) {
			return h.unfitFor(wants), nil
		}
		if e, isNew, err = h.add(k, r, wants, isNeeded); err != nil {
			return answer{Verdict: unable, Why: err.Error(), IsCordoned: errors.Is(err, errCordoned)}, nil
		}
	}
	s := e.start.Load()
	switch {
	case s == nil && e.term.IsShut():
		return answer{Why: fmt.Sprintf("it is ending on node %v", h.node.ID)}, nil
	case s == nil:
		e.expectCall()
		return answer{Verdict: running, Actor: e.actor.ID}, nil
	}
	chain := mailbox.Chain(ctx)
	defer s.addWaiter(chain)()
	if isNew { // Only now, so that Serve knows who waits for it.
		h.alive.Go(func() { e.run(s) })
	}
	a, err = s.await(ctx, e, chain)
	if a.Verdict == failed && s.hasFailed.Load() { // The call ends with this answer, and reaches no endpoint that would count it.
		endpoint := ""
		if len(wants) == 1 {
			endpoint = wants[0]
		}
		h.node.CountFailedStart(e.actor, &caller, endpoint)
	}
	if a.Verdict == unfit && !slices.Equal(wants, s.wants) { // This caller follows the first one to the next host.
		a.Verdict = unable
	}
	return a, err
}

// refuse returns the answer if caller may not start the entity of r. k is its kind, or nil.
func (h *Host) refuse(k *hosted, caller identity.ActorID, r *Route) (_ answer, isRefused bool) {
	if k == nil || k.PerOwner != (r.Owner != "") {
		return answer{Verdict: unable, Why: fmt.Sprintf("node %v no longer has the kind", h.node.ID)}, true
	}
	if k.Allow != nil && !k.Allow(caller) {
		h.node.Cfg.Logger.Warn("start refused", slog.String("kind", r.Kind), slog.String("caller", caller.String()))
		return answer{Verdict: denied, Why: fmt.Sprintf("Kind.Allow refuses that on node %v", h.node.ID)}, true
	}
	if err := k.admit(caller, r.Owner, r.Key); err != nil {
		return h.failure(h.node.ID, err), true
	}
	return answer{}, false
}

// failure returns the answer for a start of actor that has failed with err.
func (h *Host) failure(actor identity.ActorID, err error) answer {
	return answer{Verdict: failed, Actor: actor, Failure: h.node.Marshal(err, actor)}
}

// add adds an entity, unless another caller has just done so. If it is new, the caller must run it.
func (h *Host) add(k *hosted, r *Route, wants []string, isNeeded bool) (_ *entity, isNew bool, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch e := h.entities[r.Name]; {
	case e != nil:
		return e, false, nil
	case h.refusesStarts(isNeeded) || h.kinds[k.Name] != k:
		return nil, false, fmt.Errorf("node %v drains", h.node.ID)
	case h.node.IsCordoned.Load() && !isNeeded:
		return nil, false, fmt.Errorf("the machine of node %v %w", h.node.ID, errCordoned)
	case len(h.entities) >= maxEntities:
		return nil, false, fmt.Errorf("node %v has %d entities", h.node.ID, len(h.entities))
	}
	e := &entity{kind: k, key: r.Key, actor: h.node.NewActor(r.Name, k.Name)}
	if r.Arg != nil || r.Owner != "" {
		e.whole = r
	}
	e.actor.BeginCleanup()
	e.start.Store(newStart(e, r, wants, isNeeded))
	h.entities[r.Name] = e
	k.count++
	h.alive.Add(1)
	return e, true, nil
}

// refusesStarts reports whether the node starts no entity. While it drains, it starts only those that its work needs.
func (h *Host) refusesStarts(isNeeded bool) bool {
	return h.node.IsClosed() || h.node.IsDraining() && !isNeeded
}

// remove undoes add.
func (h *Host) remove(e *entity) {
	h.mu.Lock()
	delete(h.entities, e.actor.ID.Name)
	e.kind.count--
	e.kind.freeSlot(e)
	h.mu.Unlock()
	e.actor.EndCleanup()
	h.alive.Done()
}

// explain returns the answer for a claim that has failed with err.
func (h *Host) explain(err error) answer {
	switch r, ok := errors.AsType[*lease.RefusalError](err); {
	case !ok:
		return answer{Verdict: unable, Why: err.Error()}
	case r.Reason == lease.Held:
		return answer{Verdict: held, Holder: r.Holder, Why: r.Error()}
	case h.node.LacksVoters(h.node.Closing):
		return answer{Verdict: noVoter, Why: r.Error()}
	}
	return answer{Why: err.Error()}
}
