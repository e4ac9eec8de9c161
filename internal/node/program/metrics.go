package program

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
)

// Metrics implements service.Metrics.
func Metrics(ctx context.Context, registry otelsetup.Registry) error {
	s, err := sourcesOf(ctx, "service.Metrics")
	switch {
	case err != nil:
		return err
	case registry == nil:
		return fmt.Errorf("%w: service.Metrics needs a registry, and got nil", cluster.ErrMisuse)
	case s.registries == nil:
		const hint = "give the registry to that provider, or leave MeterProvider nil"
		return fmt.Errorf("%w: service.Metrics has no effect with a MeterProvider of your own: %s", cluster.ErrMisuse, hint)
	}
	s.registries.Add(registry)
	return nil
}
