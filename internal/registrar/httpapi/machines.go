package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Machines is a list of machines, sorted by name.
type Machines struct {
	Head
	Machines []machines.Machine `json:"machines"`
}

// A MachineRemoval says why a machine is removed, and for whom.
type MachineRemoval struct {
	Reason string `json:"reason,omitempty" maxLength:"255" doc:"The reason, which everyone can see."`
	By     string `json:"by,omitempty" maxLength:"255" doc:"For whom the client acts, as others see it: after the name in its token and a slash. It is not checked."`
	Clones string `json:"clones,omitempty" enum:"keep,remove" doc:"What becomes of the clones that depend on it. If it has any and this is absent, the status is 409."`
}

// RemovedMachine says which machine was removed.
type RemovedMachine struct {
	API string `json:"api" enum:"v1"`
	machines.Removed
}

func (s *Server) registerMachines(api huma.API) {
	huma.Register(api, readOperation("list-machines", "/v1/machines", "List the machines of a server's cluster, also absent ones", http.StatusNotFound), s.listMachines)
	huma.Register(api, adminOperation("remove-machine", "/v1/machines/{id}/remove", "Remove a machine",
		"Its key is no longer valid, its connections are closed, and its runs become lost. The request may be repeated.", http.StatusNotFound, http.StatusConflict), s.removeMachine)
	s.registerCordons(api)
}

// noServerProblem is the answer of a registrar that belongs to no server.
func noServerProblem() *web.Problem {
	return web.Problemf(http.StatusNotFound, "no-server", "only the cluster of a server has machines, and makes tokens").
		WithHint("list the nodes with: tandem nodes; make a token with: tandem keys token")
}

// listMachines returns the machines that joined the server's cluster, including absent ones. If the list may be
// incomplete, the answer is marked as degraded.
func (s *Server) listMachines(ctx context.Context, _ *struct{}) (*headed[Machines], error) {
	// Only a server, which is a registrar that also lets machines join, tracks them.
	if s.cfg.Machines == nil {
		return nil, noServerProblem()
	}
	// Give up on a slow store well before the connection's deadline, so that the client still gets a partial list.
	ctx, stop := context.WithTimeout(ctx, changeTimeout/2)
	defer stop()
	v := s.currentView()
	all, incomplete := s.cfg.Machines.List(ctx)
	v.degraded = cmp.Or(v.degraded, uncertain.Reason(incomplete))
	// The argument is the longest time since a listed node was heard from. This answer does not report one.
	head := v.headWithStaleness(0)
	// The append makes an empty list appear in JSON as [], not as null.
	return answerWith(v, head, Machines{head, append([]machines.Machine{}, all...)}), nil
}

type removeMachineInput struct {
	ID   string         `path:"id" maxLength:"64" doc:"As the list of machines has it."`
	Body MachineRemoval `required:"false"`
}

// removeMachine removes a machine from the server's cluster, which invalidates its key, and records who asked and why.
func (s *Server) removeMachine(ctx context.Context, in *removeMachineInput) (*answer[RemovedMachine], error) {
	// Only a server, which is a registrar that also lets machines join, tracks them.
	if s.cfg.Machines == nil {
		return nil, noServerProblem()
	}
	why := enroll.Removal{By: web.Caller(web.For(ctx, in.Body.By)), Reason: in.Body.Reason}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	clones, err := s.cfg.Server.DecideClones(in.ID, in.Body.Clones, why.By)
	if refusal, ok := errors.AsType[*web.Problem](err); ok {
		return nil, refusal
	}
	if err != nil {
		return nil, ledgerProblem(err)
	}
	switch removed, err := s.cfg.Machines.Remove(ctx, in.ID, why); {
	case errors.Is(err, enroll.ErrNoMachine):
		return nil, noMachineProblem(in.ID)
	case err != nil:
		// The server could not update its list of machines, so nothing has changed.
		return nil, ledgerProblem(err)
	default:
		removed.Clones = clones
		return &answer[RemovedMachine]{RemovedMachine{apiVersion, removed}}, nil
	}
}

func noMachineProblem(id string) *web.Problem {
	return web.Problemf(http.StatusNotFound, "not-found", "no machine has the id %q", id).WithHint("see the ids with: tandem machines")
}

// ledgerProblem is the answer of a server that cannot change its ledger.
func ledgerProblem(err error) *web.Problem {
	return web.Problemf(http.StatusServiceUnavailable, "state", "the server has changed nothing: %v", err).WithHint("repair that, or ask another server")
}

// Machines returns the machines of a server's cluster.
func (c *Client) Machines(ctx context.Context) (Machines, error) {
	return get[Machines](ctx, c, "v1/machines", nil)
}

// RemoveMachine removes the machine with that id.
func (c *Client) RemoveMachine(ctx context.Context, id string, why MachineRemoval) (RemovedMachine, error) {
	return submit[RemovedMachine](ctx, c, "v1/machines/"+id+"/remove", why)
}
