// Package echo is an actor that returns its argument. Use it to check that a cluster works: the node command has it
// built in, and a Go program calls it with [Call] or runs its own with [Endpoint].
package echo

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
)

// Name is the name of the actor.
const Name = "echo"

// Call returns its argument.
const Call = cluster.Func[string, string]("echo")

// Endpoint returns the endpoint [Call], for [cluster.Node.Spawn].
func Endpoint() cluster.Endpoint {
	return Call.Serve(func(_ context.Context, text string) (string, error) { return text, nil })
}
