package journal

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/calls"
	"github.com/tandem-actors/tandem/internal/base/must"
)

func init() {
	calls.Serve = func(node any, of func(string) *calls.Counts) {
		n, _ := node.(*Node)
		n.callers = of
	}
	calls.Ask = askCallers
}

// askCallers implements [calls.Ask].
func askCallers(ctx context.Context, collector any, node identity.UUID, actor string) (*calls.Counts, error) {
	c, _ := collector.(*Collector)
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{CallersOf: actor})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v who calls %q: %w", node, actor, err)
	}
	for i := 0; b.Callers != nil && i < len(b.Callers.Rows); i++ {
		r := &b.Callers.Rows[i]
		r.Caller, r.Endpoint = clip(r.Caller), clip(r.Endpoint)
		r.Failed = min(r.Failed, r.Calls)
	}
	return b.Callers, nil
}
