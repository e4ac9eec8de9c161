package pool

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/telemetry"
)

// A meter reports the Stats of a pool when metrics are collected, also after it has been
// closed. It also measures how long it takes to end workers.
type meter struct {
	name  attribute.KeyValue                        // The attribute that every measurement has.
	kill  metric.Float64Histogram                   // How long it took to end workers.
	rungs [process.Killed + 1][]metric.RecordOption // The attribute for each step of the ladder.

	mu   sync.Mutex   // Guards what follows. Held before the pool's mu.
	read func() Stats // nil after Close.
	last Stats        // The latest Stats, which are reported after Close.
}

// seconds are the bucket limits of explicit histograms.
var seconds = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

// newMeter returns the meter of the pool with that name, whose numbers read returns. If provider is nil, the global one
// of OpenTelemetry gets the metrics.
func newMeter(provider metric.MeterProvider, name string, read func() Stats) (*meter, error) {
	if provider == nil {
		provider = otel.GetMeterProvider()
	}
	m := &meter{read: read, name: telemetry.KeyPool.String(name)}
	api := provider.Meter(telemetry.Instrumentation)
	var err error
	m.kill, err = api.Float64Histogram(telemetry.MetricWorkersKilled, metric.WithUnit("s"),
		metric.WithDescription("How long it took to end a worker."), metric.WithExplicitBucketBoundaries(seconds...))
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	// Nobody collects metrics, so skip the other instruments.
	if !m.kill.Enabled(context.Background()) {
		return m, nil
	}
	// Prepare an attribute for each step (rung) by which a worker can be stopped, from a request to SIGKILL.
	for rung := range m.rungs {
		m.rungs[rung] = []metric.RecordOption{m.with(telemetry.KeyKillRung, process.Rung(rung).String())}
	}
	if err = m.observe(api); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	return m, nil
}

// with returns the option that adds the name of the pool and one more attribute to a measurement.
func (m *meter) with(key attribute.Key, value string) metric.MeasurementOption {
	return metric.WithAttributeSet(attribute.NewSet(m.name, key.String(value)))
}

// observe registers the instruments that are read from Stats at each collection.
func (m *meter) observe(api metric.Meter) error {
	workers, err1 := api.Int64ObservableUpDownCounter(telemetry.MetricWorkers, metric.WithUnit("{worker}"), metric.WithDescription("Workers of pools."))
	// Metric: Jobs that wait for a worker. Each counts at one of the pools of its name, and all queued runs of an owner
	// count as one.
	waiting, err2 := api.Int64ObservableUpDownCounter(telemetry.MetricWorkerJobsQueue, metric.WithUnit("{job}"), metric.WithDescription("Jobs that wait for a worker."))
	// Metric: Jobs that the pool accepted or refused.
	jobs, err3 := api.Int64ObservableCounter(telemetry.MetricWorkerJobs, metric.WithUnit("{job}"), metric.WithDescription("Jobs that were asked for."))
	// Metric: Workers that crashed or did not start.
	failed, err4 := api.Int64ObservableCounter(telemetry.MetricWorkersFailed, metric.WithUnit("{worker}"), metric.WithDescription("Workers that ended, or had to, though nobody had asked for it."))
	running, err5 := api.Int64ObservableUpDownCounter(telemetry.MetricWorkerJobsRunning, metric.WithUnit("{job}"), metric.WithDescription("Jobs that workers are running."))
	// Metric: 1 while the pool has no working worker, or cannot store files.
	down, err6 := api.Int64ObservableUpDownCounter(telemetry.MetricPoolsDown, metric.WithUnit("{pool}"), metric.WithDescription("Pools without a working worker, or that cannot store files."))
	// Metric: 1 while the pool is down because it cannot store files.
	noStorage, err7 := api.Int64ObservableUpDownCounter(telemetry.MetricPoolsNoStorage, metric.WithUnit("{pool}"), metric.WithDescription("Pools that are down because they cannot store the files of jobs."))
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7); err != nil {
		return err
	}
	pool, with := metric.WithAttributeSet(attribute.NewSet(m.name)), m.with
	starting, idle := with(telemetry.KeyWorkerState, telemetry.WorkerStarting), with(telemetry.KeyWorkerState, telemetry.WorkerIdle)
	busy, dying := with(telemetry.KeyWorkerState, telemetry.WorkerBusy), with(telemetry.KeyWorkerState, telemetry.WorkerDying)
	accepted, refused := with(telemetry.KeyJobResult, telemetry.JobAccepted), with(telemetry.KeyJobResult, telemetry.JobRefused)
	_, err := api.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s := m.stats()
		o.ObserveInt64(workers, int64(s.Starting), starting)
		o.ObserveInt64(workers, int64(s.Idle), idle)
		o.ObserveInt64(workers, int64(s.Busy), busy)
		o.ObserveInt64(workers, int64(s.Dying), dying)
		o.ObserveInt64(waiting, int64(s.Queued), pool)
		o.ObserveInt64(running, int64(s.Running), pool)
		o.ObserveInt64(jobs, int64(s.Jobs-s.Refused), accepted)
		o.ObserveInt64(jobs, int64(s.Refused), refused)
		o.ObserveInt64(failed, int64(s.Failed), pool)
		o.ObserveInt64(down, oneIf(s.Down), pool)
		o.ObserveInt64(noStorage, oneIf(s.NoStorage != ""), pool)
		return nil
	}, workers, waiting, running, jobs, failed, down, noStorage)
	return err
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// stats returns the pool's current numbers. After close, which sets read to nil, it returns the last ones.
func (m *meter) stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.read != nil {
		m.last = m.read()
	}
	return m.last
}

// close takes a last reading of the pool's numbers, which are reported from then on, and drops the reference to the
// pool.
func (m *meter) close() {
	m.stats()
	m.mu.Lock()
	defer m.mu.Unlock()
	// A closed pool must not keep an alert firing.
	m.read = nil
	m.last.Down = false
	m.last.NoStorage = ""
}

// ended records how long it took to stop a worker, summed over all steps from the request to exit onward. exit.Rung is
// the last step that was needed. It is Running if the worker ended by itself, which is not recorded.
func (m *meter) ended(exit process.Exit) {
	if exit.Rung == process.Running {
		return
	}
	var took float64
	for _, spent := range exit.Spent[process.Asked:] {
		took += spent.Seconds()
	}
	m.kill.Record(context.Background(), took, m.rungs[exit.Rung]...)
}
