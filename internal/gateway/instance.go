package gateway

import (
	"net/http"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// An entity keeps its name when it starts again, but not its id. So a client that repeats the id learns when the state
// is gone.
const (
	headerInstance = "X-Tandem-Instance"
	codeStateGone  = "state-gone"
)

// parseInstance returns the actor that the request expects. It is zero if any will do.
func (in *runInput) parseInstance() (id identity.UUID, err error) {
	switch {
	case in.Instance == "":
		return id, nil
	case id.UnmarshalText([]byte(in.Instance)) != nil, id == identity.UUID{}:
		return id, web.Problemf(http.StatusBadRequest, "invalid", "%s: %.60q is not the UUID of an actor", headerInstance, in.Instance).
			WithHint("send the value from an earlier answer of the entity")
	case !lease.IsEntity(in.Name), in.mode.Queue:
		return id, web.Problemf(http.StatusBadRequest, "invalid", "%s is only for entities, and not for queued runs", headerInstance).
			WithHint("leave out the header")
	}
	return id, nil
}

// checkInstance notes that actor is about to get the work. It refuses the work if the client expects another one.
func (c *call) checkInstance(actor identity.ActorID) error {
	c.to.noteInstance(actor)
	if c.expected == (identity.UUID{}) || c.expected == actor.UUID {
		return nil
	}
	return web.Problemf(http.StatusConflict, codeStateGone, "%s has started again, so the state of the instance %v is gone", c.in.Name, c.expected).
		WithHint("nothing has run; to go on with the new instance, send " + headerInstance + ": " + actor.UUID.String())
}

// noteInstance remembers actor for the response, if it is an entity. Heartbeats may be written meanwhile.
func (r *reply) noteInstance(actor identity.ActorID) {
	if lease.IsEntity(actor.Name) && actor.UUID != (identity.UUID{}) {
		r.instance.Store(new(actor.UUID.String()))
	}
}

// tellInstance sets the header, and returns its value, or "" if no entity was chosen. Only the goroutine that writes the
// response may call it. The header has no effect after a heartbeat, so frames have the value, too.
func (r *reply) tellInstance() string {
	id := r.instance.Load()
	if id == nil {
		return ""
	}
	r.w.Header().Set(headerInstance, *id)
	return *id
}
