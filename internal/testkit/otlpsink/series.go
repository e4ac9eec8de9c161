package otlpsink

import (
	"encoding/hex"
	"fmt"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	logs "go.opentelemetry.io/proto/otlp/logs/v1"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	resources "go.opentelemetry.io/proto/otlp/resource/v1"
)

// A Series is the latest value of a metric with one set of attributes.
type Series struct {
	Name       string
	Unit       string
	Attributes map[string]any
	// Value is the value of a counter or gauge, or the number of measurements of a histogram.
	Value       float64
	IsCounter   bool
	Exponential bool     // It is an exponential histogram.
	Exemplars   []string // Ids of traces that were measured.

	Service  string // service.name of the resource
	Instance string // service.instance.id of the resource
}

// String returns the identity of the series and its value.
func (s Series) String() string {
	return fmt.Sprintf("%s %s: %s%v %v", s.Service, s.Instance, s.Name, s.Attributes, s.Value)
}

// A Record is a log record.
type Record struct {
	Message    string
	Severity   string
	TraceID    string // lower-case hex; empty if it was logged in no trace
	Attributes map[string]any
	Service    string
}

func origin(r *resources.Resource) (service, instance string) {
	all := attributes(r.GetAttributes())
	service, _ = all["service.name"].(string)
	instance, _ = all["service.instance.id"].(string)
	return service, instance
}

// keepSeries stores the data points of from in series, replacing earlier values.
func keepSeries(series map[string]Series, from []*metrics.ResourceMetrics) {
	for _, rm := range from {
		service, instance := origin(rm.GetResource())
		for _, sm := range rm.GetScopeMetrics() {
			for _, m := range sm.GetMetrics() {
				keep := func(attrs []*common.KeyValue, value float64, exemplars []*metrics.Exemplar) {
					s := Series{
						Name: m.GetName(), Unit: m.GetUnit(), Attributes: attributes(attrs),
						IsCounter: m.GetSum().GetIsMonotonic(), Exponential: m.GetExponentialHistogram() != nil, Service: service, Instance: instance,
					}
					key := s.String()
					s.Value = value
					for _, e := range exemplars {
						s.Exemplars = append(s.Exemplars, hex.EncodeToString(e.GetTraceId()))
					}
					series[key] = s
				}
				points(m, keep)
			}
		}
	}
}

func points(m *metrics.Metric, keep func([]*common.KeyValue, float64, []*metrics.Exemplar)) {
	number := func(p *metrics.NumberDataPoint) {
		value := p.GetAsDouble()
		if i, ok := p.GetValue().(*metrics.NumberDataPoint_AsInt); ok {
			value = float64(i.AsInt)
		}
		keep(p.GetAttributes(), value, p.GetExemplars())
	}
	for _, p := range m.GetSum().GetDataPoints() {
		number(p)
	}
	for _, p := range m.GetGauge().GetDataPoints() {
		number(p)
	}
	for _, p := range m.GetHistogram().GetDataPoints() {
		keep(p.GetAttributes(), float64(p.GetCount()), p.GetExemplars())
	}
	for _, p := range m.GetSummary().GetDataPoints() {
		keep(p.GetAttributes(), float64(p.GetCount()), nil)
	}
	for _, p := range m.GetExponentialHistogram().GetDataPoints() {
		keep(p.GetAttributes(), float64(p.GetCount()), p.GetExemplars())
	}
}

func convertLogs(from []*logs.ResourceLogs) (records []Record) {
	for _, rl := range from {
		service, _ := origin(rl.GetResource())
		for _, sl := range rl.GetScopeLogs() {
			for _, r := range sl.GetLogRecords() {
				records = append(records, Record{
					Message: r.GetBody().GetStringValue(), Severity: r.GetSeverityText(),
					TraceID: hex.EncodeToString(r.GetTraceId()), Attributes: attributes(r.GetAttributes()), Service: service,
				})
			}
		}
	}
	return records
}
