package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Declaration says which node is dead, and who knows that.
type Declaration struct {
	Node   string `json:"node" minLength:"1" maxLength:"255" doc:"The name or the uuid of the node."`
	Reason string `json:"reason" minLength:"1" maxLength:"255" doc:"The reason, which everyone can see."`
	By     string `json:"by,omitempty" maxLength:"255" doc:"For whom the client acts, as others see it: after the name in its token and a slash. It is not checked."`
}

// DeclaredDead says which node was declared dead.
type DeclaredDead struct {
	API  string          `json:"api" enum:"v1"`
	Node identity.NodeID `json:"node"`
	Lost int             `json:"lost" doc:"How many of its runs are lost now. Those that were just moving between nodes follow within seconds."`
}

func declareDeadOperation() huma.Operation {
	return adminOperation("declare-dead", "/v1/dead-nodes", "Declare a silent node dead",
		"Its runs, whose state is unknown, become lost. If the node comes back nevertheless, those that still work are canceled, and the others get their true ends. If it answers now, nothing changes.",
		http.StatusNotFound, http.StatusConflict)
}

type declareDeadInput struct {
	Body Declaration
}

// declareDead marks the runs of an unresponsive node as lost, because an operator says that the node is dead. It
// refuses if the node answers. A registrar without a history has no such runs, and answers 404.
func (s *Server) declareDead(ctx context.Context, in *declareDeadInput) (*answer[DeclaredDead], error) {
	result, err := DeclaredDead{API: apiVersion}, history.ErrNotSilent
	if s.cfg.DeclareDead != nil {
		result.Node, result.Lost, err = s.cfg.DeclareDead(in.Body.Node, web.Caller(web.For(ctx, in.Body.By)), in.Body.Reason)
	}
	switch {
	case errors.Is(err, history.ErrNotSilent):
		return nil, web.Problemf(http.StatusNotFound, "not-found", "%v", err).WithHint("list the runs of silent nodes with: tandem runs --state unknown")
	case errors.As(err, new(*journal.AmbiguousError)):
		return nil, web.Problemf(http.StatusConflict, "ambiguous", "%v", err).WithHint("give the uuid of one")
	case errors.Is(err, history.ErrAlive):
		return nil, web.Problemf(http.StatusConflict, "alive", "node %v answers, so it is not dead", result.Node).WithHint("cancel its runs with: tandem cancel ID")
	case err != nil:
		return nil, web.Problemf(http.StatusServiceUnavailable, "in-doubt", "%d runs were declared lost, but not all: %v", result.Lost, err).WithRetry(2)
	}
	return &answer[DeclaredDead]{result}, nil
}

// DeclareDead declares a silent node dead, and its runs lost.
func (c *Client) DeclareDead(ctx context.Context, d Declaration) (DeclaredDead, error) {
	return submit[DeclaredDead](ctx, c, "v1/dead-nodes", d)
}
