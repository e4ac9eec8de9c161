package gateway

import (
	"net/http"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/telemetry"
)

// metricRequests is the name of the counter of a gateway's responses. Its labels are `route` and `code`.
const metricRequests = "tandem.gateway.requests"

// countResponses returns the function that counts the responses of mux. If provider is nil, the global one of
// OpenTelemetry gets the metric.
func countResponses(provider metric.MeterProvider, mux *http.ServeMux) func(r *http.Request, status int) {
	if provider == nil {
		provider = otel.GetMeterProvider()
	}
	// Metric: HTTP requests that have ended; 499 means that the client left first. A stream counts with the status at
	// its start, even if its work fails later.
	requests, err := provider.Meter(telemetry.Instrumentation).Int64Counter(metricRequests,
		metric.WithUnit("{request}"), metric.WithDescription("HTTP requests, by route and status code."))
	if err != nil {
		otel.Handle(err)
		return nil
	}
	return func(r *http.Request, status int) {
		if ctx := r.Context(); requests.Enabled(ctx) {
			requests.Add(ctx, 1, metric.WithAttributes(attribute.String("code", strconv.Itoa(status)), attribute.String("route", routeOf(mux, r))))
		}
	}
}

// routeOf returns the pattern of the operation that r asks for, without its method, or "other". It never returns a text
// that the client has chosen, so the number of series is bounded.
func routeOf(mux *http.ServeMux, r *http.Request) string {
	// For some redirects, Handler returns the path instead of a pattern.
	if _, pattern := mux.Handler(r); !strings.HasPrefix(pattern, "/") {
		if _, route, ok := strings.Cut(pattern, " "); ok {
			return route
		}
	}
	return "other"
}
