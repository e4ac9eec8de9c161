package otelsetup

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

func TestRegistries_leaveOutTandemsPrefixAndWarnOnce(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	own, registry := NewRegistries(slog.New(slog.NewTextHandler(&log, nil))), prometheus.NewRegistry()
	own.Add(registry)
	for _, name := range []string{"tandem_queue_dispatcher", "tandem_mailbox_depth", "tandems_sold"} {
		promauto.With(registry).NewGauge(prometheus.GaugeOpts{Name: name}).Set(7)
	}
	if page := own.gather(prometheus.NewRegistry()); len(page) != 1 || page[0].GetName() != "tandems_sold" {
		t.Errorf("the page has %v", page)
	}
	if sent, err := bridge(own, new(atomic.Bool)).Produce(t.Context()); err != nil || len(sent) != 1 || len(sent[0].Metrics) != 1 {
		t.Errorf("a collector gets %v, %v", sent, err)
	}
	if got := log.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "tandem_mailbox_depth tandem_queue_dispatcher") {
		t.Errorf("the log is %s", got)
	}
}
