package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// Endpoints has the names of the endpoints of an actor.
type Endpoints []string

// Probe asks the node of p for the endpoints of that actor. It reports false if the node does not say.
func Probe(ctx context.Context, p *cluster.Portal) (Endpoints, bool) {
	const ask = cluster.Func[identity.UUID, []string](goworker.NamesEndpoint)
	probing, end := refusals.Probing(calls.Unrecorded(ctx))
	defer end()
	names, err := ask.Call(probing, p, p.ID().UUID)
	return names, err == nil
}

// Check returns an error that matches [cluster.ErrNoEndpoint] if e lacks the endpoint.
func (e Endpoints) Check(actor, endpoint string) error {
	if slices.Contains(e, endpoint) {
		return nil
	}
	declared := "none"
	if len(e) > 0 {
		declared = `"` + strings.Join(e, `", "`) + `"`
	}
	// The text must differ from that of a refused call. Otherwise a client would conclude that the missing endpoint is
	// the one that it called to start the run.
	return fmt.Errorf("%w: actor %q declares %s, but not %q", cluster.ErrNoEndpoint, actor, declared, endpoint)
}
