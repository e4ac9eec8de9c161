package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Checkup is all that "tandem check" needs to know of a registrar. Registrars pass it on for each other, so that a
// client that reaches one of them can check all.
type Checkup struct {
	Reach
	Status Status `json:"status"`
}

// checkupOperation describes GET /v1/registrars/{uuid}/checkup for OpenAPI. The registrar that gets the request
// forwards it to the one with that uuid.
func checkupOperation() huma.Operation {
	op := readOperation("get-checkup", "/v1/registrars/{uuid}/checkup", "Show the state of any registrar, and what it cannot reach",
		http.StatusNotFound, http.StatusBadGateway, http.StatusServiceUnavailable)
	op.Description = "The registrar that answers asks that one through NATS. The status is 404 if it does not know that one, or if their NATS servers are not linked."
	return op
}

// Checkup returns the state of this registrar and what it cannot reach, within seconds.
func (s *Server) Checkup(ctx context.Context) (Checkup, error) {
	reach, err := s.getReach(ctx, nil)
	if err != nil {
		return Checkup{}, err
	}
	return Checkup{reach.Body, s.status(s.currentView())}, nil
}

// getCheckup returns the state and the connection problems of the registrar with a uuid. It forwards the question if
// that is another registrar, so a client that reaches one can check all. A registrar that does not offer checkups is
// reported as not found.
func (s *Server) getCheckup(ctx context.Context, in *actorInput) (*answer[Checkup], error) {
	id, err := in.UUID.parse()
	if err != nil {
		return nil, err
	}
	status := s.cfg.Registrar.Status()
	if id == status.ID {
		own, err := s.Checkup(ctx)
		return &answer[Checkup]{own}, err
	}
	i := slices.IndexFunc(status.Members, func(m discovery.Member) bool { return m.ID == id })
	if i < 0 || s.cfg.AskCheckup == nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "no registrar that is alive has uuid %v", id)
	}
	switch theirs, err := s.cfg.AskCheckup(ctx, id); {
	// This error means that nothing listens for the question there. Any other means that the answer failed or was late.
	case errors.Is(err, fault.ErrUnreachable):
		return nil, web.Problemf(http.StatusNotFound, "not-found", "the NATS of registrar %s is not linked", status.Members[i].Name)
	case err != nil:
		return nil, web.Problemf(http.StatusBadGateway, "unreachable", "registrar %s has no answer from %s: %v", status.Name, status.Members[i].Name, err)
	default:
		return &answer[Checkup]{theirs}, nil
	}
}

// Checkup asks for the checkup of any registrar. If their NATS servers are not linked, the error is a
// [*StatusError] of status 404.
func (c *Client) Checkup(ctx context.Context, registrar identity.UUID) (Checkup, error) {
	return get[Checkup](ctx, c, "v1/registrars/"+registrar.String()+"/checkup", nil)
}
