package httpapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// changeTimeout is how long a registrar may take to carry out a request. It is shorter than
// the deadline of the connection, so that the client gets an answer.
const changeTimeout = web.WriteTimeout - 2*time.Second

// maxChange is the size limit of a request body, in bytes.
const maxChange = 8 << 10

// A uuidParam is a uuid in a request.
type uuidParam string

// Schema implements [huma.SchemaProvider].
func (uuidParam) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "uuid", MaxLength: new(36)}
}

// parse returns the uuid, or an error that names the location of the parameter.
func (p uuidParam) parse() (id identity.UUID, err error) {
	if err := id.UnmarshalText([]byte(p)); err != nil {
		return id, huma.Error422UnprocessableEntity("validation failed", &huma.ErrorDetail{
			Message: "expected a uuid", Location: "path.uuid", Value: string(p),
		})
	}
	return id, nil
}

// An Eviction says how to evict a node, and for whom.
type Eviction struct {
	Reason string `json:"reason" minLength:"1" maxLength:"255" doc:"The reason, which everyone can see."`
	By     string `json:"by,omitempty" maxLength:"255" doc:"For whom the client evicts the node, as others see it: after the name in its token and a slash. It is not checked."`
	Force  bool   `json:"force,omitempty" doc:"Evict the node without asking it first. If it is alive, it comes back within a moment."`
}

// Evicted says which node was evicted.
type Evicted struct {
	API string `json:"api" enum:"v1"`
	discovery.EvictResult
	Reason string `json:"reason"`
	Forced bool   `json:"forced"`
}

// Drained says which registrar drains.
type Drained struct {
	API       string `json:"api" enum:"v1"`
	Registrar string `json:"registrar"`
	Draining  bool   `json:"draining"`
	Others    int    `json:"others" doc:"How many other registrars it sees, which can take over."`
}

// adminOperation describes a POST operation that needs the scope admin.
func adminOperation(id, path, summary, description string, statuses ...int) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: http.MethodPost, Path: path, Summary: summary, MaxBodyBytes: maxChange,
		Description: description + " This needs a token with the scope admin. Without tokens, only processes on the host of the registrar can do it.",
		Errors:      append([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusServiceUnavailable}, statuses...),
	}
}

type evictInput struct {
	UUID uuidParam `path:"uuid"`
	Body Eviction
}

// evict removes an unresponsive node and its actors from the registry, on behalf of the client. With Force, the node is
// not asked first whether it is alive. The eviction names the owner of the token, and the user in By, if any.
func (s *Server) evict(ctx context.Context, in *evictInput) (*answer[Evicted], error) {
	node, err := in.UUID.parse()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	result, err := s.cfg.Registrar.Evict(ctx, discovery.EvictTarget{Node: node, Force: in.Body.Force, By: web.Caller(web.For(ctx, in.Body.By)), Reason: in.Body.Reason})
	if errors.Is(err, fault.ErrNotFound) { // The text of ErrNotFound speaks of actors, not of nodes.
		return nil, web.Problemf(http.StatusNotFound, "not-found", "no node has uuid %v", node)
	}
	if err != nil {
		return nil, registrarProblem(err)
	}
	return &answer[Evicted]{Evicted{apiVersion, result, in.Body.Reason, in.Body.Force}}, nil
}

type drainInput struct {
	Force bool `query:"force" doc:"Drain the registrar even if it is that of the only server."`
}

// drainRegistrar prepares this registrar to stop, and says how many others can take over. Draining the only server
// would keep all jobs from starting, so that needs force, unless it is already draining.
func (s *Server) drainRegistrar(ctx context.Context, in *drainInput) (*answer[Drained], error) {
	before := s.cfg.Registrar.Status()
	// A server is a registrar that also lets machines join, for which it has this handler. Members includes this
	// registrar, or is empty without gossip.
	isOnlyServer := s.cfg.Enrolling.Handler != nil && len(before.Members) < 2
	if isOnlyServer && !before.Draining && !in.Force {
		return nil, web.Problemf(http.StatusConflict, "only-server", "%s is the only server that runs; once it is drained, no job starts until it is restarted on its machine", before.Name).
			WithHint("to drain it all the same, add force=true to the query")
	}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	if err := s.cfg.Registrar.Drain(ctx); err != nil {
		return nil, registrarProblem(err)
	}
	status := s.cfg.Registrar.Status()
	return &answer[Drained]{Drained{apiVersion, status.Name, status.Draining, max(len(status.Members)-1, 0)}}, nil
}
