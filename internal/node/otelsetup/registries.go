package otelsetup

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	prombridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/otel"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

// A Registry has metrics of the Prometheus client.
type Registry = prometheus.Gatherer

// Registries are those of a user's program, whose metrics go where the node's go. They are safe for concurrent use. nil has none.
type Registries struct {
	mu  sync.Mutex // Guards all.
	all prometheus.Gatherers
}

// Add adds the metrics of registry from now on.
func (r *Registries) Add(registry Registry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, registry)
}

// gather returns the metrics of first and of r. Of two that clash, the earlier stays. A clash or a collector that fails is
// reported, and costs only its own series.
func (r *Registries) gather(first ...Registry) []*dto.MetricFamily {
	all := prometheus.Gatherers(first)
	if r != nil {
		r.mu.Lock()
		all = slices.Concat(all, r.all)
		r.mu.Unlock()
	}
	families, err := all.Gather()
	if err != nil {
		otel.Handle(fmt.Errorf("some metrics of the program are left out: %w", err))
	}
	return families
}

// bridge returns the producer of the metrics of the Prometheus client: those of own, and those about the process which
// the page of a registrar has.
func bridge(own *Registries, hasRegistrar *atomic.Bool) sdkmetric.Producer {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return prombridge.NewMetricProducer(prombridge.WithGatherer(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families := own.gather()
		if !hasRegistrar.Load() {
			return families, nil
		}
		more, _ := process.Gather() // What it cannot read is missing.
		// The default registry has them, too.
		more = slices.DeleteFunc(more, func(f *dto.MetricFamily) bool {
			return slices.ContainsFunc(families, func(have *dto.MetricFamily) bool { return have.GetName() == f.GetName() })
		})
		return append(families, more...), nil
	})))
}
