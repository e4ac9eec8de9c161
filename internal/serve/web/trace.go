package web

import (
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/telemetry"
)

// Traced returns h, but continues the trace of the client and takes its baggage.
func Traced(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if baggage := r.Header["Baggage"]; baggage != nil || r.Header["Traceparent"] != nil {
			ctx := telemetry.ExtractBaggage(r.Context(), strings.Join(baggage, ","))
			r = r.WithContext(propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header)))
		}
		h.ServeHTTP(w, r)
	})
}
