package runs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// probe is an endpoint that no actor has. Lookups do not say which endpoints an actor has, but the refusal of a missing
// one does.
const probe = cluster.Func[cluster.None, cluster.None]("runs:probe")

// Endpoints has the names of the endpoints of an actor, each in quotes.
type Endpoints string

// Probe finds out the endpoints of the actor of p. It calls an endpoint that no actor has, and parses the names out of
// the refusal. It reports false if the call ends in any other way.
func Probe(ctx context.Context, p *cluster.Portal) (Endpoints, bool) {
	// Mark the call as one whose refusal is expected, and no failure.
	probing, end := refusals.Probing(calls.Unrecorded(ctx))
	_, err := probe.Call(probing, p, cluster.None{})
	end()
	if !p.Refused(err, cluster.ErrNoEndpoint) {
		return "", false
	}
	_, names, _ := strings.Cut(err.Error(), fmt.Sprintf("actor %q declares ", p.ID().Name))
	names, _, _ = strings.Cut(names, fmt.Sprintf(", not %q", probe))
	if strings.Contains(names, "\n") { // No name has a line break. The text was too long, and its middle is missing.
		return describeEndpoints(ctx, p, Endpoints(names))
	}
	return Endpoints(names), true
}

// describeEndpoints asks the node of a Go actor for the endpoints of p. For a pool, it returns
// the names that are known from the refusal.
func describeEndpoints(ctx context.Context, p *cluster.Portal, known Endpoints) (Endpoints, bool) {
	const describe = cluster.Func[identity.UUID, goworker.Description](goworker.DescribeEndpoint)
	probing, end := refusals.Probing(calls.Unrecorded(ctx))
	defer end()
	d, err := describe.Call(probing, p, p.ID().UUID)
	if len(d) == 0 {
		return known, err == nil || p.Refused(err, cluster.ErrNoEndpoint)
	}
	return Endpoints(`"` + strings.Join(slices.Sorted(maps.Keys(d)), `", "`) + `"`), true
}

// Check returns an error that matches [cluster.ErrNoEndpoint] if e lacks the endpoint. e is a text with the names of
// the actor's endpoints, each in quotes.
func (e Endpoints) Check(actor, endpoint string) error {
	if strings.Contains(string(e), `"`+endpoint+`"`) {
		return nil
	}
	// The text must differ from that of a refused call. Otherwise a client would conclude that the missing endpoint is
	// the one that it called to start the run.
	return fmt.Errorf("%w: actor %q declares %s, but not %q", cluster.ErrNoEndpoint, actor, e, endpoint)
}

// MayAwait is [queue.MayAwait] for an actor that has e.
func (e Endpoints) MayAwait(actor, endpoint string) bool {
	var names []string
	for i, part := range strings.Split(string(e), `"`) {
		if isQuoted := i%2 == 1; isQuoted {
			names = append(names, part)
		}
	}
	return queue.MayAwait(actor, endpoint, names)
}
