package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A NodeDrain says how to drain a node, and for whom.
type NodeDrain struct {
	Grace  string `json:"grace,omitempty" maxLength:"32" doc:"How long running work may go on, like 8h. The default is the node's --drain-grace."`
	Reason string `json:"reason,omitempty" maxLength:"255" doc:"Shown to the callers of work that is canceled."`
	By     string `json:"by,omitempty" maxLength:"255" doc:"For whom the client asks, as others see it: after the name in its token and a slash. It is not checked."`
	Force  bool   `json:"force,omitempty" doc:"Drain the node even if it is that of the only server that is up."`
}

// DrainingNode says which node drains.
type DrainingNode struct {
	API   string          `json:"api" enum:"v1"`
	Node  identity.NodeID `json:"node"`
	Until time.Time       `json:"until" doc:"When the node cancels the work that still runs."`
}

// drainNodeOperation describes POST /v1/nodes/{uuid}/drain for OpenAPI.
func drainNodeOperation() huma.Operation {
	return adminOperation("drain-node", "/v1/nodes/{uuid}/drain", "Drain a node",
		"The node takes no new work, lets running work finish, and exits. The answer comes at once. Another request can shorten the drain, but not lengthen it. "+
			"Status 409 means that the node cannot be drained this way, or belongs to the only server.",
		http.StatusNotFound, http.StatusConflict, http.StatusBadGateway)
}

type drainNodeInput struct {
	UUID uuidParam `path:"uuid"`
	Body NodeDrain `required:"false"`
}

// drainNode asks a node to finish its work and exit, and returns the deadline without waiting. Draining the last server
// needs force, because no job could start afterwards. A node that does not serve drain requests gets status 409.
func (s *Server) drainNode(ctx context.Context, in *drainNodeInput) (*answer[DrainingNode], error) {
	id, err := in.UUID.parse()
	if err != nil {
		return nil, err
	}
	request := drain.Request{By: web.Caller(web.For(ctx, in.Body.By)), Reason: in.Body.Reason}
	// Grace is how long running work may go on. If it stays nil, the node uses its own default.
	if in.Body.Grace != "" {
		grace, err := duration.Parse(in.Body.Grace)
		if err != nil || grace < 0 {
			return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "grace %q: want a duration like 30s or 8h", in.Body.Grace)
		}
		request.Grace = &grace
	}
	nodes := s.cfg.Registrar.Nodes()
	i := slices.IndexFunc(nodes, func(n discovery.NodeRecord) bool { return n.Node.UUID == id && n.State != discovery.StateEvicted })
	// DrainNode is nil if this registrar cannot drain any node.
	if i < 0 || s.cfg.DrainNode == nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "no node has uuid %v", id)
	}
	node := nodes[i].Node
	if !in.Body.Force && s.isLastServer(&nodes[i], nodes) {
		return nil, web.Problemf(http.StatusConflict, "only-server", "%s is the only server that is up; once it has left, no job starts until it is restarted on its machine", node.Name).
			WithHint("to drain it all the same, set force")
	}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	switch graceLeft, err := s.cfg.DrainNode(ctx, node, request); {
	case errors.Is(err, fault.ErrNotFound):
		return nil, web.Problemf(http.StatusConflict, "cannot-drain", "%s is a program of your own, or a command", node.Name).
			WithHint("stop it on its machine; tandem start drains after SIGTERM")
	case err != nil:
		return nil, web.Problemf(http.StatusBadGateway, "unreachable", "%s may not drain: %v", node.Name, err).WithHint("try again in a moment")
	default:
		return &answer[DrainingNode]{DrainingNode{apiVersion, node, time.Now().Add(graceLeft).UTC()}}, nil
	}
}

// isLastServer reports whether n is the only server among all that is up and not draining. IsServer is nil if the
// registrar does not belong to a server. A server is a machine that runs a registrar beside its node, and no job can
// start without one.
func (s *Server) isLastServer(n *discovery.NodeRecord, all []discovery.NodeRecord) bool {
	if s.cfg.IsServer == nil {
		return false
	}
	isServing := func(n *discovery.NodeRecord) bool {
		return s.cfg.IsServer(n.Node) && n.State == discovery.StateUp && !n.Draining
	}
	return isServing(n) && !slices.ContainsFunc(all, func(other discovery.NodeRecord) bool { return other.Node != n.Node && isServing(&other) })
}

// DrainNode makes a node drain and then exit. It does not wait for that.
func (c *Client) DrainNode(ctx context.Context, node identity.UUID, how NodeDrain) (DrainingNode, error) {
	return submit[DrainingNode](ctx, c, "v1/nodes/"+node.String()+"/drain", how)
}
