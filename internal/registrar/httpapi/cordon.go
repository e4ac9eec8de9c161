package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A CordonRequest says why a machine is closed to new work or opened, and for whom.
type CordonRequest struct {
	Reason string `json:"reason,omitempty" maxLength:"255" doc:"The reason, which everyone can see."`
	By     string `json:"by,omitempty" maxLength:"255" doc:"For whom the client acts, as others see it: after the name in its token and a slash. It is not checked."`
}

// CordonedMachine is a machine after it was closed or opened.
type CordonedMachine struct {
	API string `json:"api" enum:"v1"`
	machines.Cordoned
}

type cordonInput struct {
	ID   string        `path:"id" maxLength:"64" doc:"As the list of machines has it."`
	Body CordonRequest `required:"false"`
}

func (s *Server) registerCordons(api huma.API) {
	huma.Register(api, adminOperation("cordon-machine", "/v1/machines/{id}/cordon", "Close a machine to new work",
		"Its running work goes on. The cordon outlasts restarts. The request may be repeated.", http.StatusNotFound), s.cordonHandler(true))
	huma.Register(api, adminOperation("uncordon-machine", "/v1/machines/{id}/uncordon", "Open a machine to new work again",
		"The request may be repeated.", http.StatusNotFound), s.cordonHandler(false))
}

// cordonHandler returns the handler that closes a machine, or the one that opens it.
func (s *Server) cordonHandler(isOn bool) func(context.Context, *cordonInput) (*answer[CordonedMachine], error) {
	return func(ctx context.Context, in *cordonInput) (*answer[CordonedMachine], error) {
		if s.cfg.Machines == nil {
			return nil, noServerProblem()
		}
		c := enroll.Cordon{IsOn: isOn, By: web.Caller(web.For(ctx, in.Body.By)), Reason: in.Body.Reason}
		ctx, stop := context.WithTimeout(ctx, changeTimeout)
		defer stop()
		switch m, err := s.cfg.Machines.SetCordon(ctx, in.ID, c); {
		case errors.Is(err, enroll.ErrNoMachine):
			return nil, noMachineProblem(in.ID)
		case err != nil:
			return nil, ledgerProblem(err)
		default:
			return &answer[CordonedMachine]{CordonedMachine{apiVersion, m}}, nil
		}
	}
}

// SetCordon closes the machine with that id to new work, or opens it.
func (c *Client) SetCordon(ctx context.Context, id string, isOn bool, why CordonRequest) (CordonedMachine, error) {
	verb := "/uncordon"
	if isOn {
		verb = "/cordon"
	}
	return submit[CordonedMachine](ctx, c, "v1/machines/"+id+verb, why)
}
