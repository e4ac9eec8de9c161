package httpapi

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A ServerAdmin shows and changes the list of servers. It needs no majority to answer. Its errors are [*web.Problem].
type ServerAdmin interface {
	List(ctx context.Context) ServerList
	Replication() store.Replication
	Remove(ctx context.Context, name string, why enroll.Removal) (ServerChange, error)
	Recover(ctx context.Context, survivors []string, why enroll.Removal) (ServerChange, error)
}

// Servers is the list of servers, as one of them sees it.
type Servers struct {
	Head
	ServerList
}

// A ServerList has the servers of a cluster or, if it has none, its registrars.
type ServerList struct {
	Servers     []ListedServer `json:"servers" doc:"Sorted by name."`
	Size        int            `json:"size" doc:"Of how many servers a majority is needed."`
	HasMajority bool           `json:"majority" doc:"Whether more than half of them are up."`
	Leader      string         `json:"leader,omitempty" doc:"The server that leads the store and the queue."`
	Advice      string         `json:"advice,omitempty" doc:"What to do about the servers that are down."`
}

// A ListedServer is one server of a [ServerList].
type ListedServer struct {
	Name    string  `json:"name"`
	Address string  `json:"address,omitempty" doc:"The host:port of a server's API, or of a plain registrar's gossip."`
	State   string  `json:"state" enum:"up,down" doc:"Whether it answers the server that was asked."`
	Role    string  `json:"role,omitempty" enum:"leader,follower,joining" doc:"A joining server still copies the history."`
	Lag     *uint64 `json:"lag,omitempty" doc:"By how many commits its history is behind. It is missing if it is not known, and with PostgreSQL."`
	Version string  `json:"version,omitempty"`
}

// The states of a [ListedServer].
const (
	ServerUp   = "up"
	ServerDown = "down"
)

// A ServerRemoval names a server to remove, and says why and for whom.
type ServerRemoval struct {
	Name string `json:"name" maxLength:"255"`
	MachineRemoval
}

// A Recovery names the servers that go on alone, and says why and for whom.
type Recovery struct {
	Survivors []string `json:"survivors" maxItems:"64" doc:"The names of all servers that are up."`
	MachineRemoval
}

// A ServerChange says how the list of servers has changed.
type ServerChange struct {
	API     string   `json:"api" enum:"v1"`
	Removed []string `json:"removed"`
	Servers []string `json:"servers" doc:"Those that remain."`
	Notes   []string `json:"notes,omitempty" doc:"What may be lost, and what to do next."`
}

func (s *Server) registerServers(api huma.API) {
	huma.Register(api, readOperation("list-servers", "/v1/servers", "List the servers, with leader and lag"), s.listServers)
	huma.Register(api, adminOperation("remove-server", "/v1/servers/remove", "Remove a server that has stopped",
		"A majority must be up. The request may be repeated.", http.StatusNotFound, http.StatusConflict), s.removeServer)
	huma.Register(api, adminOperation("recover-servers", "/v1/servers/recover", "Go on after a majority of the servers is lost",
		"All but the survivors are removed. What only they had is lost.", http.StatusNotFound, http.StatusConflict), s.recoverServers)
}

func (s *Server) listServers(ctx context.Context, _ *struct{}) (*headed[Servers], error) {
	list := ServerList{Servers: []ListedServer{}}
	if s.cfg.Servers != nil {
		list = s.cfg.Servers.List(ctx)
	}
	v := s.currentView()
	head := v.headWithStaleness(0)
	return answerWith(v, head, Servers{head, list}), nil
}

func (s *Server) removeServer(ctx context.Context, in *struct{ Body ServerRemoval }) (*answer[ServerChange], error) {
	return s.changeServers(ctx, in.Body.MachineRemoval, func(why enroll.Removal) (ServerChange, error) {
		return s.cfg.Servers.Remove(ctx, in.Body.Name, why)
	})
}

func (s *Server) recoverServers(ctx context.Context, in *struct{ Body Recovery }) (*answer[ServerChange], error) {
	return s.changeServers(ctx, in.Body.MachineRemoval, func(why enroll.Removal) (ServerChange, error) {
		return s.cfg.Servers.Recover(ctx, in.Body.Survivors, why)
	})
}

// changeServers calls change with who asks and why, if the registrar is that of a server.
func (s *Server) changeServers(ctx context.Context, asked MachineRemoval, change func(enroll.Removal) (ServerChange, error)) (*answer[ServerChange], error) {
	if s.cfg.Server == nil || s.cfg.Servers == nil {
		return nil, web.Problemf(http.StatusConflict, "no-server",
			"plain registrars take their number from --voters; stop those that you want to remove, and restart the others with a lower --voters")
	}
	done, err := change(enroll.Removal{By: web.Caller(web.For(ctx, asked.By)), Reason: asked.Reason})
	if err != nil {
		return nil, err
	}
	done.API = apiVersion
	return &answer[ServerChange]{done}, nil
}

// Servers returns the list of servers.
func (c *Client) Servers(ctx context.Context) (Servers, error) {
	return get[Servers](ctx, c, "v1/servers", nil)
}

// RemoveServer removes a server that has stopped. A refusal is a [*StatusError] of status 409.
func (c *Client) RemoveServer(ctx context.Context, r ServerRemoval) (ServerChange, error) {
	return submit[ServerChange](ctx, c, "v1/servers/remove", r)
}

// Recover removes all servers but the survivors. A refusal is a [*StatusError] of status 409.
func (c *Client) Recover(ctx context.Context, r Recovery) (ServerChange, error) {
	return submit[ServerChange](ctx, c, "v1/servers/recover", r)
}
