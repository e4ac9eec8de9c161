// Package mcphost is the seam between a gateway and its server for MCP clients. A gateway does not import package
// mcpserver, so a program whose gateway has no port links no MCP library.
package mcphost

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Host is what a gateway gives to its [Server]. All fields are required.
type Host struct {
	Jobs      *job.Table
	Listeners job.Slots // for requests that wait for a change of the tools
	// Room returns the memory for reading a run. It is held until request is done.
	Room func(request context.Context) runs.Room
	// StopRun cancels what has that id, if the client of ctx may, and waits for its end.
	StopRun func(ctx context.Context, n *cluster.Node, id, reason string, kill, tree bool) (runs.Stopped, error)
	// Lineage returns that of the job which has sent the request of ctx, if there is one.
	Lineage func(ctx context.Context, n *cluster.Node, isQueued bool) (journal.Lineage, error)
	// Origin returns ctx for work whose jobs may call others only while the token of the request is valid.
	Origin func(ctx context.Context, n *cluster.Node, isRun bool) context.Context

	Logger    *slog.Logger
	Version   string        // the version that clients are told
	Heartbeat time.Duration // how long an answer may be silent
	MaxWait   time.Duration // how long a call may take, unless its tool has a timeout
	MaxWatch  int           // how many cancels may be searched for or awaited after their requests were answered
}

// A Server answers the requests of MCP clients.
type Server interface {
	// IsUsed reports whether the server has ever had tools.
	IsUsed(ctx context.Context, n *cluster.Node) bool
	// Serve answers r, whose body is data, and runs its work through n. Before it starts work, it calls admit. If it returns
	// an error, it has written nothing.
	Serve(w http.ResponseWriter, r *http.Request, n *cluster.Node, data []byte, admit func() error) error
	// Stop ends the requests that listen for changes. It does not wait.
	Stop()
	// Close ends what goes on after a request was answered, and waits for that.
	Close()
}
