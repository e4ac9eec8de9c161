package remote

import (
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
)

// Joined returns the cluster that n has joined, behind a gateway in this process. Jobs run in the name of n.
func Joined(n *cluster.Node) Cluster { return NewJoining().Joined(n) }

// Joining is the gateway of a command that has not joined yet.
type Joining struct{ local *gateway.Local }

// NewJoining returns a gateway without a node.
func NewJoining() Joining { return Joining{gateway.ForCommand()} }

// Prepare builds the route that j needs first. It may run while the command joins, and beside requests.
func (g Joining) Prepare(j *Job) {
	if j.wantsProgram() {
		g.local.Prepare("exec")
	} else {
		g.local.Prepare("actors")
	}
}

// Joined is [Joined] with this gateway.
func (g Joining) Joined(n *cluster.Node) Cluster {
	g.local.Use(n)
	return Through(client.InProcess(g.local))
}
