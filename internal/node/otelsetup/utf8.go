package otelsetup

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// Output of jobs and reasons may have bytes that are not UTF-8. OTLP cannot carry those: it
// discards a whole batch because of one. The exporters here replace them first.

// utf8Spans replaces invalid UTF-8 in spans before it exports them.
type utf8Spans struct{ sdktrace.SpanExporter }

// ExportSpans implements [sdktrace.SpanExporter].
func (e utf8Spans) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	valid := make([]sdktrace.ReadOnlySpan, len(spans))
	for i, s := range spans {
		valid[i] = utf8Span{s}
	}
	return e.SpanExporter.ExportSpans(ctx, valid)
}

// utf8Span presents a span with invalid UTF-8 replaced.
type utf8Span struct{ sdktrace.ReadOnlySpan }

// Name implements [sdktrace.ReadOnlySpan].
func (s utf8Span) Name() string { return toUTF8(s.ReadOnlySpan.Name()) }

// Attributes implements [sdktrace.ReadOnlySpan].
func (s utf8Span) Attributes() []attribute.KeyValue { return attributes(s.ReadOnlySpan.Attributes()) }

// Status implements [sdktrace.ReadOnlySpan].
func (s utf8Span) Status() sdktrace.Status {
	status := s.ReadOnlySpan.Status()
	status.Description = toUTF8(status.Description)
	return status
}

// Events implements [sdktrace.ReadOnlySpan].
func (s utf8Span) Events() []sdktrace.Event {
	events := slices.Clone(s.ReadOnlySpan.Events())
	for i := range events {
		events[i].Name, events[i].Attributes = toUTF8(events[i].Name), attributes(events[i].Attributes)
	}
	return events
}

// Links implements [sdktrace.ReadOnlySpan].
func (s utf8Span) Links() []sdktrace.Link {
	links := slices.Clone(s.ReadOnlySpan.Links())
	for i := range links {
		links[i].Attributes = attributes(links[i].Attributes)
	}
	return links
}

// utf8Logs replaces invalid UTF-8 in log records before it exports them.
type utf8Logs struct{ sdklog.Exporter }

// Export implements [sdklog.Exporter].
func (e utf8Logs) Export(ctx context.Context, records []sdklog.Record) error {
	valid := make([]sdklog.Record, len(records))
	for i := range records {
		r := records[i].Clone()
		var attrs []attribute.KeyValue
		r.WalkAttributes(func(kv attribute.KeyValue) bool {
			attrs = append(attrs, kv)
			return true
		})
		r.SetAttributes(attributes(attrs)...)
		r.SetBody(value(r.Body()))
		valid[i] = r
	}
	return e.Exporter.Export(ctx, valid)
}

// utf8Metrics replaces invalid UTF-8 in attributes before it exports metrics.
type utf8Metrics struct{ sdkmetric.Exporter }

// Export implements [sdkmetric.Exporter]. It changes data, which belongs to the exporter until it
// returns.
func (e utf8Metrics) Export(ctx context.Context, data *metricdata.ResourceMetrics) error {
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch all := m.Data.(type) {
			case metricdata.Gauge[int64]:
				pointsToUTF8(all.DataPoints)
			case metricdata.Gauge[float64]:
				pointsToUTF8(all.DataPoints)
			case metricdata.Sum[int64]:
				pointsToUTF8(all.DataPoints)
			case metricdata.Sum[float64]:
				pointsToUTF8(all.DataPoints)
			case metricdata.Histogram[int64]:
				histogramsToUTF8(all.DataPoints)
			case metricdata.Histogram[float64]:
				histogramsToUTF8(all.DataPoints)
			case metricdata.ExponentialHistogram[int64]:
				exponentialsToUTF8(all.DataPoints)
			case metricdata.ExponentialHistogram[float64]:
				exponentialsToUTF8(all.DataPoints)
			}
		}
	}
	return e.Exporter.Export(ctx, data)
}

func pointsToUTF8[N int64 | float64](points []metricdata.DataPoint[N]) {
	for i := range points {
		pointToUTF8(&points[i].Attributes, points[i].Exemplars)
	}
}

func histogramsToUTF8[N int64 | float64](points []metricdata.HistogramDataPoint[N]) {
	for i := range points {
		pointToUTF8(&points[i].Attributes, points[i].Exemplars)
	}
}

func exponentialsToUTF8[N int64 | float64](points []metricdata.ExponentialHistogramDataPoint[N]) {
	for i := range points {
		pointToUTF8(&points[i].Attributes, points[i].Exemplars)
	}
}

func pointToUTF8[N int64 | float64](set *attribute.Set, exemplars []metricdata.Exemplar[N]) {
	*set = attribute.NewSet(attributes(set.ToSlice())...)
	for i := range exemplars {
		exemplars[i].FilteredAttributes = attributes(exemplars[i].FilteredAttributes)
	}
}

// resourceToUTF8 returns r with invalid UTF-8 replaced. The resource is part of every export.
func resourceToUTF8(r *resource.Resource) *resource.Resource {
	return resource.NewWithAttributes(r.SchemaURL(), attributes(r.Attributes())...)
}

func attributes(attrs []attribute.KeyValue) []attribute.KeyValue {
	valid := make([]attribute.KeyValue, len(attrs))
	for i, kv := range attrs {
		valid[i] = attribute.KeyValue{Key: attribute.Key(toUTF8(string(kv.Key))), Value: value(kv.Value)}
	}
	return valid
}

func value(v attribute.Value) attribute.Value {
	switch v.Type() { //nolint:exhaustive // The others hold no text.
	case attribute.STRING:
		if !utf8.ValidString(v.AsString()) {
			return attribute.StringValue(toUTF8(v.AsString()))
		}
	case attribute.STRINGSLICE:
		texts := v.AsStringSlice()
		for i, text := range texts {
			texts[i] = toUTF8(text)
		}
		return attribute.StringSliceValue(texts)
	case attribute.SLICE:
		values := v.AsSlice()
		for i := range values {
			values[i] = value(values[i])
		}
		return attribute.SliceValue(values...)
	case attribute.MAP:
		return attribute.MapValue(attributes(v.AsMap())...)
	}
	return v
}

func toUTF8(text string) string { return strings.ToValidUTF8(text, string(utf8.RuneError)) }
