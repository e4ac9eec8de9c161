package otelsetup

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.opentelemetry.io/otel"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

func TestServePage_hasTheRegistriesOfTheProgram(t *testing.T) {
	setenv(t, "OTEL_EXPORTER_PROMETHEUS_HOST=127.0.0.1", "OTEL_EXPORTER_PROMETHEUS_PORT=0")
	own, registry := NewRegistries(slog.New(slog.DiscardHandler)), prometheus.NewRegistry()
	reader, err := servePage(t.Context(), own)
	if err != nil {
		t.Fatal(err)
	}
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	defer func() { _ = provider.Shutdown(t.Context()) }()
	defer forget()
	otel.SetMeterProvider(provider)
	measure(t, slog.New(slog.DiscardHandler))
	own.Add(registry)
	promauto.With(registry).NewSummary(prometheus.SummaryOpts{Name: "shop_basket"}).Observe(1)
	w := httptest.NewRecorder()
	served, _ := reader.(servedReader)
	served.server.Handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	for _, want := range []string{"shop_basket_count 1", `test_duration_seconds_count{otel_scope_name="test"`} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("no %s in:\n%s", want, w.Body)
		}
	}
}
