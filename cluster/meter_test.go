package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/telemetry"
)

const (
	metered = cluster.Func[int, int]("metered")
	numbers = cluster.Task[int, int, int, int, int]("numbers")
)

type (
	numbersChild  = cluster.Child[int, int, int]
	numbersParent = cluster.Parent[int, int, int]
)

// anID finds the ids of nodes, actors, contexts, cancels, spans and traces.
var anID = regexp.MustCompile(`(?i)[0-9a-f]{8}-?[0-9a-f]{4}`)

// A gauge collects what one node measures.
type gauge struct {
	*world
	reader *sdkmetric.ManualReader
}

// measured starts a node that is measured, and traced.
func (w *world) measured(name string) (*cluster.Node, gauge) {
	w.Helper()
	g := gauge{w, sdkmetric.NewManualReader()}
	return w.with(cluster.Config{
		Name: name, MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(g.reader)), TracerProvider: sdktrace.NewTracerProvider(),
	}), g
}

// series returns every series but those that are 0, as name{values}: of a histogram,
// the number of measurements. Of the latter, all that took time must have some.
func (g gauge) series() map[string]int64 {
	g.Helper()
	var all metricdata.ResourceMetrics
	if err := g.reader.Collect(g.ctx(), &all); err != nil {
		g.Fatal(err)
	}
	series := make(map[string]int64)
	add := func(name string, set attribute.Set, n int64) {
		var values []string
		for _, kv := range set.ToSlice() {
			values = append(values, kv.Value.String())
			if anID.MatchString(kv.Value.String()) { // There would be a series for each that ever was.
				g.Errorf("%s carries %s=%s", name, kv.Key, kv.Value.String())
			}
		}
		if n != 0 {
			series[name+"{"+strings.Join(values, " ")+"}"] = n
		}
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, p.Value)
				}
			case metricdata.Histogram[int64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, int64(p.Count))
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, int64(p.Count))
				}
			default:
				g.Errorf("%s is a %T", m.Name, data)
			}
		}
	}
	return series
}

// want compares all series with lines of a series and its value.
func (g gauge) want(node, lines string) {
	g.Helper()
	got := g.series()
	var text []string
	for _, name := range slices.Sorted(maps.Keys(got)) {
		text = append(text, fmt.Sprintf("%s %d", name, got[name]))
	}
	want := strings.Split(strings.TrimSpace(lines), "\n")
	for i := range want {
		want[i] = strings.TrimSpace(want[i])
	}
	slices.Sort(want)
	if !slices.Equal(text, want) {
		g.Errorf("node %s measured\n%s\nwant\n%s", node, strings.Join(text, "\n"), strings.Join(want, "\n"))
	}
}

// serveNumbers sends n numbers up, and stays until it is told to end if n is odd.
func serveNumbers(ctx context.Context, c *numbersChild, n int) (int, error) {
	if err := c.Started(ctx, 0); err != nil {
		return 0, err
	}
	for i := range n {
		if err := c.Send(ctx, i); err != nil {
			return 0, err
		}
	}
	if n%2 == 1 {
		<-ctx.Done()
		return 0, context.Cause(ctx)
	}
	return n, nil
}

// Each instrument, after one of everything: a call, a stream, a cancel by the opener and
// one by a third party, an overrun and a lost link.
func TestMeter_measuresEachThingOnce(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, ofA := w.measured("a")
		b, ofB := w.measured("b")
		actor := w.spawn(a, "counter", numbers.Serve(serveNumbers), metered.Serve(func(_ context.Context, n int) (int, error) {
			if n < 0 {
				return 0, errors.New("less than nothing")
			}
			return n, nil
		}))
		p := w.find(b, "counter")
		if _, err := b.Find(w.ctx(), "nobody"); !errors.Is(err, cluster.ErrNotFound) {
			w.Error(err)
		}
		if _, err := metered.Call(w.ctx(), p, 1); err != nil {
			w.Error(err)
		}
		if _, err := metered.Call(w.ctx(), p, -1); err == nil {
			w.Error("a call that fails did not")
		}
		open := func(p *cluster.Portal, n int, body func(ctx context.Context, c *numbersParent) error) error {
			_, err := numbers.Open(w.ctx(), p, n, func(ctx context.Context, c *numbersParent, _ int) error { return body(ctx, c) })
			return err
		}
		if err := open(p, 4, func(ctx context.Context, c *numbersParent) error {
			for _, err := range c.All(ctx) {
				if err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			w.Error(err)
		}
		changed := errors.New("changed my mind")
		if err := open(p, 1, func(context.Context, *numbersParent) error { time.Sleep(time.Second); return changed }); !errors.Is(err, changed) {
			w.Error(err)
		}
		if err := open(p.WithBuffer(cluster.Buffer{Size: 2}), 3, func(ctx context.Context, _ *numbersParent) error { return asleep(ctx) }); err == nil {
			w.Error("nobody was overrun")
		}
		if err := open(p, 1, func(ctx context.Context, _ *numbersParent) error {
			time.Sleep(time.Second)
			a.LoseLink(b)
			return asleep(ctx)
		}); err == nil {
			w.Error("no link was lost")
		}
		time.Sleep(10 * time.Second)
		if err := open(w.find(b, "counter"), 1, func(ctx context.Context, _ *numbersParent) error {
			time.Sleep(time.Second)
			ofA.want("a, in the middle", `
				tandem.contexts.active{} 1
				tandem.jobs.ended{counter canceled} 2
				tandem.jobs.ended{counter error} 2
				tandem.jobs.ended{counter ok} 2
				tandem.links.lost{} 1
				tandem.stream.messages{sent} 10
				tandem.task.duration{*errors.errorString counter error} 1
				tandem.task.duration{counter canceled} 2
				tandem.task.duration{counter lost} 1
				tandem.task.duration{counter ok} 2
				tandem.tasks.active{counter} 1`)
			ofB.want("b, in the middle", `
				rpc.client.call.duration{*errors.errorString tandem error} 1
				rpc.client.call.duration{tandem ok} 1
				tandem.cancel.ack.duration{acked} 2
				tandem.cancel.requests{self context} 2
				tandem.context.open.duration{ok} 5
				tandem.contexts.active{} 1
				tandem.links.lost{} 1
				tandem.mailbox.depth{} 1
				tandem.registry.lookup.duration{hit} 2
				tandem.registry.lookup.duration{miss} 1
				tandem.stream.messages{received} 10
				tandem.stream.overruns{fails} 1`)
			if err := actor.Cancel(w.ctx(), errors.New("enough")); err != nil {
				w.Error(err)
			}
			return asleep(ctx)
		}); err == nil {
			w.Error("the cancel of a third party was not raised")
		}
		time.Sleep(time.Second)
		for _, n := range []*cluster.Node{b, a} { // What was counted stays: the last export comes later.
			w.forget(n)
			if err := n.Close(); err != nil {
				w.Error(err)
			}
		}
		ofA.want("a", `
			tandem.cancel.ack.duration{acked} 1
			tandem.cancel.fanout{} 1
			tandem.cancel.requests{self actor} 1
			tandem.jobs.ended{counter canceled} 3
			tandem.jobs.ended{counter error} 2
			tandem.jobs.ended{counter ok} 2
			tandem.links.lost{} 1
			tandem.stream.messages{sent} 10
			tandem.task.duration{*errors.errorString counter error} 1
			tandem.task.duration{counter canceled} 3
			tandem.task.duration{counter lost} 1
			tandem.task.duration{counter ok} 2`)
		ofB.want("b", `
			rpc.client.call.duration{*errors.errorString tandem error} 1
			rpc.client.call.duration{tandem ok} 1
			tandem.cancel.ack.duration{acked} 2
			tandem.cancel.requests{self context} 2
			tandem.context.open.duration{ok} 5
			tandem.links.lost{} 1
			tandem.registry.lookup.duration{hit} 2
			tandem.registry.lookup.duration{miss} 1
			tandem.stream.messages{received} 10
			tandem.stream.overruns{fails} 1`)
	})
}

// However actors and errors are called, the number of series is bounded.
func TestMeter_hasFewSeries(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, ofA := w.measured("a")
		for i := range 200 {
			p := w.spawn(a, fmt.Sprintf("user-%d", i), metered.Serve(func(context.Context, int) (int, error) {
				return 0, cluster.ErrBusy
			}))
			if _, err := metered.Call(w.ctx(), p, 1); err == nil {
				w.Error("a call that fails did not")
			}
		}
		time.Sleep(time.Second) // A run is measured when its answer is on its way.
		kinds, others := 0, int64(0)
		for series, n := range ofA.series() {
			if strings.HasPrefix(series, telemetry.MetricTaskDuration) {
				kinds++
				if strings.Contains(series, telemetry.Other) {
					others += n
				}
			}
		}
		if kinds != 49 || others != 200-48 {
			w.Errorf("%d kinds of actors, of the others %d tasks; want 49, 152", kinds, others)
		}
	})
}

// Whoever sees a slow run in a histogram gets to its trace.
func TestMeter_remembersTraces(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, ofA := w.measured("a")
		p := w.spawn(a, "echo", metered.Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
		if _, err := metered.Call(w.ctx(), p, 1); err != nil {
			w.Error(err)
		}
		time.Sleep(time.Second) // A run is measured when its answer is on its way.
		var all metricdata.ResourceMetrics
		if err := ofA.reader.Collect(w.ctx(), &all); err != nil {
			w.Fatal(err)
		}
		seen := 0
		for _, m := range all.ScopeMetrics[0].Metrics {
			if data, ok := m.Data.(metricdata.Histogram[float64]); ok && (m.Name == telemetry.MetricTaskDuration || m.Name == telemetry.MetricCallDuration) {
				seen++
				if e := data.DataPoints[0].Exemplars; len(e) != 1 || len(e[0].TraceID) != 16 {
					w.Errorf("%s has the exemplars %+v, want one with a trace", m.Name, e)
				}
			}
		}
		if seen != 2 {
			w.Errorf("%d histograms, want 2", seen)
		}
	})
}
