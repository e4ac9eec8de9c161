package remote

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/listing"
)

func (c viaGateway) Jobs(ctx context.Context, q listing.Query) (listing.List, error) {
	list, err := c.gw.Jobs(ctx, q)
	return list, ExplainGateway(err)
}

func (c viaGateway) Names(ctx context.Context) ([]string, error) {
	names, err := c.gw.Names(ctx)
	return names, ExplainGateway(err)
}

// suggestTimeout limits the search for a name that is similar to a misspelled one.
const suggestTimeout = 300 * time.Millisecond

// hintNear returns the hint for an unknown actor name. If a similar name exists, the hint suggests command with that
// name.
func (c viaGateway) hintNear(ctx context.Context, name, command string) string {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), suggestTimeout)
	defer stop()
	names, _ := c.gw.Names(ctx) // Without names, the hint only lacks a suggestion.
	if near := cli.Nearest(name, names); near != "" && near != name {
		return "did you mean " + cli.Line(command, near) + "? or " + hintNames
	}
	return hintNames
}
