package otelsetup

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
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
	lost losses

	mu      sync.Mutex // Guards what follows.
	all     prometheus.Gatherers
	refused map[string]bool // The names about which the log has warned.
}

// NewRegistries returns empty Registries, which write to log what they leave out.
func NewRegistries(log *slog.Logger) *Registries {
	return &Registries{lost: losses{log: log}, refused: make(map[string]bool)}
}

// Add adds the metrics of registry from now on, except those with Tandem's prefix.
func (r *Registries) Add(registry Registry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := registry.Gather()
		return r.withoutReserved(families), err
	}))
}

// withoutReserved leaves out the families with Tandem's prefix, and warns once about each. It is not enough to look for a
// clash, because another page or process may have Tandem's metric of that name.
func (r *Registries) withoutReserved(families []*dto.MetricFamily) (kept []*dto.MetricFamily) {
	var news []string
	r.mu.Lock()
	for _, f := range families {
		switch name := f.GetName(); {
		case !strings.HasPrefix(name, "tandem_") && !strings.HasPrefix(name, "tandem."): // A dot may become an underscore.
			kept = append(kept, f)
		case !r.refused[name]:
			r.refused[name], news = true, append(news, name)
		}
	}
	r.mu.Unlock()
	if len(news) > 0 {
		// Log: A registry of `service.Metrics` has metrics whose names begin with `tandem_`. They are left out until you rename them.
		r.lost.log.Warn("metrics left out", slog.Any("names", news), slog.String("hint", "the prefix tandem_ is for Tandem's own metrics; rename yours"))
	}
	return kept
}

// gather returns the metrics of first and of r. Of two that clash, the earlier stays. A clash or a collector that fails is
// reported, and costs only its own series.
func (r *Registries) gather(first ...Registry) []*dto.MetricFamily {
	all, report := prometheus.Gatherers(first), otel.Handle
	if r != nil {
		r.mu.Lock()
		all, report = slices.Concat(all, r.all), r.lost.Handle
		r.mu.Unlock()
	}
	families, err := all.Gather()
	if err != nil {
		report(fmt.Errorf("some metrics of the program are left out: %w", err))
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
