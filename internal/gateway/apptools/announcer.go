package apptools

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
)

// registerTimeout is how long an Announcer waits for a registrar.
const registerTimeout = 15 * time.Second

// An Announcer announces the tools of a node, until that drains or closes. The zero Announcer has none. It is not safe
// for concurrent use.
type Announcer struct{ actors []*cluster.Portal }

var errReplaced = errors.New("its node has reloaded its tools")

// A notAllowedError refuses a client that asks for an announcement.
type notAllowedError struct{}

// Error says who may ask.
func (notAllowedError) Error() string {
	return "only nodes may read an announcement; agents get their tools at /mcp"
}

// ErrorType returns the label of this error in telemetry.
func (notAllowedError) ErrorType() string { return job.TypeNotAllowed }

// Set replaces the announcements of n by results of [Encode]. The new ones come before the old ones go, so a tool that
// stays is offered all the time.
func (a *Announcer) Set(ctx context.Context, n *cluster.Node, announcements []value.JSON) error {
	ctx, stop := context.WithTimeout(ctx, registerTimeout)
	defer stop()
	old := len(a.actors)
	for _, text := range announcements {
		actor, err := n.Spawn(ctx, Name, read.Serve(func(ctx context.Context, _ value.JSON) (value.JSON, error) {
			// Gateways ask in the name of their node. Their clients must not see the tools that allow hides.
			if state, _ := cluster.Current(ctx); state.Peer.UUID != state.Peer.Node.UUID {
				return nil, notAllowedError{}
			}
			return text, nil
		}))
		if err != nil {
			return fmt.Errorf("announce tools: %w", err)
		}
		a.actors = append(a.actors, actor)
	}
	for _, actor := range a.actors[:old] {
		_ = actor.Cancel(ctx, errReplaced) // It fails if the actor was already canceled.
	}
	a.actors = a.actors[old:]
	return nil
}
