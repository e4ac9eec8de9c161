package program

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
)

// Metrics implements service.Metrics. It returns an error only for a ctx without a service.
func Metrics(ctx context.Context, registry otelsetup.Registry) error {
	s, err := sourcesOf(ctx, "service.Metrics")
	switch {
	case err != nil:
		return err
	case registry == nil:
		s.fail(fmt.Errorf("%w: service.Metrics needs a registry, and got nil", cluster.ErrMisuse))
	case s.registries == nil:
		const hint = "give the registry to that provider, or leave MeterProvider nil"
		s.fail(fmt.Errorf("%w: service.Metrics has no effect with a MeterProvider of your own: %s", cluster.ErrMisuse, hint))
	default:
		s.registries.Add(registry)
	}
	return nil
}
