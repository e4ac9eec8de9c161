package observe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// A Series caches the metric attributes for one kind of actor, or for all calls.
type Series struct {
	attrs []attribute.KeyValue     // What all measurements of the series have in common.
	all   metric.MeasurementOption // attrs alone.
	ok    []metric.RecordOption    // attrs and the outcome of success, which needs no lock.

	jobs [work.Outcomes]atomic.Int64 // Those that have ended since the last collection.

	mu    sync.Mutex                          // Guards ended.
	ended map[[2]string][]metric.RecordOption // By outcome and type of error.
}

// newSeries returns a series with attrs. It prepares the options for success, the most frequent outcome.
func newSeries(attrs ...attribute.KeyValue) *Series {
	return &Series{
		attrs: attrs, all: metric.WithAttributeSet(attribute.NewSet(attrs...)),
		ok:    record(append(attrs, telemetry.KeyTaskOutcome.String(telemetry.OutcomeOK))...),
		ended: make(map[[2]string][]metric.RecordOption),
	}
}

// Count counts n ended jobs. s may be nil.
func (s *Series) Count(outcome work.Outcome, n int64) {
	if s != nil && n > 0 {
		s.jobs[outcome].Add(n)
	}
}

// jobOutcomes are the values of the attribute for each outcome of a job.
var jobOutcomes = [work.Outcomes]string{telemetry.OutcomeOK, telemetry.OutcomeError, telemetry.OutcomeCanceled, telemetry.OutcomeSnoozed}

// collectJobs adds the jobs that have ended since the last collection to their counter. A kind with a job gets all
// outcomes, so that a rate sees its first failure.
func (m *meter) collectJobs() {
	m.mu.Lock()
	all := slices.Collect(maps.Values(m.series))
	m.mu.Unlock()
	for _, s := range all {
		var more [work.Outcomes]int64
		for i := range more {
			more[i] = s.jobs[i].Swap(0)
		}
		if more == [work.Outcomes]int64{} {
			continue
		}
		for i, n := range more {
			m.jobs.Add(context.Background(), n, s.all, metric.WithAttributes(telemetry.KeyTaskOutcome.String(jobOutcomes[i])))
		}
	}
}

// SeriesOf returns the series of a kind of actor. Once there are maxKinds, new kinds share the series "_OTHER". A nil
// meter returns nil.
func (m *meter) SeriesOf(kind string) *Series { return m.seriesOf(kind, true) }

// SeriesBeside is SeriesOf for what is no actor of this node, such as a topic. These have room of their own, so that they
// take no series from an actor.
func (m *meter) SeriesBeside(name string) *Series { return m.seriesOf(name, false) }

// SeriesOfOwn is SeriesOf for an actor of Tandem itself. It takes the room of a user's actor only if there is no other.
func (m *meter) SeriesOfOwn(name string) *Series {
	if s := m.SeriesBeside(name); s == nil || s.attrs[0].Value.AsString() == name {
		return s
	}
	return m.SeriesOf(name)
}

func (m *meter) seriesOf(name string, isActor bool) *Series {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	hasRoom := m.series[name] != nil || len(m.series)-len(m.kinds) < maxKinds
	if isActor {
		hasRoom = m.kinds[name] || len(m.kinds) < maxKinds
	}
	if !hasRoom {
		name = telemetry.Other
	} else if isActor {
		m.kinds[name] = true
	}
	if m.series[name] == nil {
		m.series[name] = newSeries(telemetry.KeyActorKind.String(name))
	}
	return m.series[name]
}

// of returns the attributes for work that ended with outcome and err. It builds each combination once. m limits the
// number of error types across all series.
func (s *Series) of(m *meter, outcome string, err error) []metric.RecordOption {
	if outcome == telemetry.OutcomeOK {
		return s.ok
	}
	key := [2]string{outcome}
	if outcome == telemetry.OutcomeError { // The other outcomes already say what kind of error it was.
		key[1] = m.errorType(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended[key] == nil {
		attrs := append(slices.Clip(s.attrs), telemetry.KeyTaskOutcome.String(outcome))
		if key[1] != "" {
			attrs = append(attrs, telemetry.KeyErrorType.String(key[1]))
		}
		s.ended[key] = record(attrs...)
	}
	return s.ended[key]
}

// errorType returns the type of err, or "_OTHER" for a new type once there are maxErrors.
func (m *meter) errorType(err error) string {
	name := errorType(err)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.errors[name] && len(m.errors) >= maxErrors {
		return telemetry.Other
	}
	m.errors[name] = true
	return name
}
