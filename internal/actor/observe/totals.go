package observe

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/telemetry"
)

// Totals are what a node has counted since its start. Sent and Received count the messages of streams; Stats of package
// cluster documents the others. The metrics made from them never decrease, see collect.
type Totals struct {
	Sent, Received, Overruns, Lagged, LostLinks, Abandoned uint64

	FailedMessages uint64 // Messages without an answer.
}

// Gauges say what a node holds now.
type Gauges struct {
	Contexts int             // Sides of contexts; a context within the node counts twice.
	Tasks    map[*Series]int // By kind of actor.
	Waiting  map[*Series]int // What waits for actors of that kind; nil is the node itself.
}

// A total is one of the Totals as a metric.
type total struct {
	metric.Int64Counter
	of     func(*Totals) *uint64 // Selects its field of the Totals.
	labels []metric.AddOption    // Tell apart the totals that share a counter.
}

// observe registers a callback that reads the node's counts whenever the metrics are collected. The totals are
// synchronous counters, to which each collection adds the increase, so they keep their values after the node
// has closed and its callback is gone.
func (m *meter) observe(api metric.Meter) error {
	var errs []error
	counter := func(name, unit, what string) metric.Int64Counter {
		c, err := api.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(what))
		errs = append(errs, err)
		return c
	}
	level := func(name, unit, what string) metric.Int64Observable {
		c, err := api.Int64ObservableUpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(what))
		errs = append(errs, err)
		return c
	}
	label := func(attr attribute.KeyValue) []metric.AddOption {
		return []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attr))}
	}
	messages := counter(telemetry.MetricStreamMessages, "{message}", "Messages of streams.")
	overruns := counter(telemetry.MetricStreamOverruns, "{overrun}", "Contexts that ended, or messages that were dropped, since their reader was behind.")
	// Metric: Lost nodes with which this node had open contexts.
	lostLinks := counter(telemetry.MetricLinksLost, "{link}", "Peers that were given up while contexts were shared with them.")
	abandoned := counter(telemetry.MetricTasksAbandoned, "{task}", "Tasks elsewhere that did not end in time after their cancel.")
	failed := counter(telemetry.MetricMessagesFailed, "{message}", "Messages without an answer that this node has sent, and that have failed.")
	// Metric: [Jobs that have ended](monitoring.md#what-the-figures-count) at pools, Go actors, entities and topics.
	m.jobs = counter(telemetry.MetricJobsEnded, "{job}", "Jobs that have ended at pools, Go actors, entities and topics.")
	m.totals = []total{
		{failed, func(t *Totals) *uint64 { return &t.FailedMessages }, nil},
		{messages, func(t *Totals) *uint64 { return &t.Sent }, label(telemetry.KeyDirection.String(telemetry.DirectionSent))},
		{messages, func(t *Totals) *uint64 { return &t.Received }, label(telemetry.KeyDirection.String(telemetry.DirectionReceived))},
		{overruns, func(t *Totals) *uint64 { return &t.Overruns }, label(telemetry.KeyPolicy.String(actorcontext.OverrunFails.String()))},
		{overruns, func(t *Totals) *uint64 { return &t.Lagged }, label(telemetry.KeyPolicy.String(actorcontext.OverrunDrops.String()))},
		{lostLinks, func(t *Totals) *uint64 { return &t.LostLinks }, nil},
		{abandoned, func(t *Totals) *uint64 { return &t.Abandoned }, nil},
	}
	// Metric: Open contexts. A context within one node counts twice.
	contexts := level(telemetry.MetricContexts, "{context}", "Sides of contexts; within one node, both count.")
	tasks := level(telemetry.MetricTasks, "{task}", "Endpoints that run.")
	// Metric: Calls, messages, runs and values of topics that wait on this node for an actor. Jobs that wait for a
	// worker and runs in the queue have metrics of their own.
	depth := level(telemetry.MetricMailboxDepth, "{message}", "Calls, messages, runs and values that wait for their actors.")
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var err error
	m.callback, err = api.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		held := m.collect()
		o.ObserveInt64(contexts, int64(held.Contexts))
		for kind, n := range held.Tasks {
			o.ObserveInt64(tasks, int64(n), kind.all)
		}
		for kind, n := range held.Waiting {
			if kind == nil {
				o.ObserveInt64(depth, int64(n))
			} else {
				o.ObserveInt64(depth, int64(n), kind.all)
			}
		}
		return nil
	}, contexts, tasks, depth)
	return err
}

// collect updates the totals and returns the node's current load. A context that is just leaving the tables may
// be missed, so a total that seems to decrease is left unchanged.
func (m *meter) collect() Gauges {
	m.collecting.Lock()
	defer m.collecting.Unlock()
	// These are read before the tables, so that a context that leaves meanwhile does not count twice.
	sent, received := m.sent.Load(), m.received.Load()
	now, held := m.read()
	now.Sent += sent
	now.Received += received
	for _, t := range m.totals {
		last := t.of(&m.last)
		more := max(*t.of(&now), *last) - *last
		*last += more
		t.Add(context.Background(), int64(more), t.labels...) // The increase is far below MaxInt64.
	}
	m.collectJobs()
	return held
}

// Close unregisters the callback and updates the totals a last time.
func (m *meter) Close() {
	if m != nil {
		_ = m.callback.Unregister() // It waits for collections that are under way.
		m.collect()
	}
}
