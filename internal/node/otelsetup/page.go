package otelsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

// pageReader returns a reader for a Prometheus page, and all that is on the page: the metrics of registry,
// to which it adds those of the reader, and of own.
func pageReader(registry *prometheus.Registry, own *Registries, options ...promexporter.Option) (sdkmetric.Reader, prometheus.Gatherer, error) {
	reader, err := promexporter.New(append(options, promexporter.WithRegisterer(registry))...)
	return reader, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return own.gather(registry), nil }), err
}

// servePage is the exporter prometheus. It serves a page at a port of its own until the reader is shut down. The one of
// autoexport cannot add own.
func servePage(ctx context.Context, own *Registries) (sdkmetric.Reader, error) {
	registry := prometheus.NewRegistry()
	reader, all, err := pageReader(registry, own)
	if err != nil {
		return nil, err
	}
	addr := cmp.Or(os.Getenv("OTEL_EXPORTER_PROMETHEUS_HOST"), "localhost") + ":" + cmp.Or(os.Getenv("OTEL_EXPORTER_PROMETHEUS_PORT"), "9464")
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("binding address %s for Prometheus exporter: %w", addr, err)
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(all, promhttp.HandlerOpts{Registry: registry}))
	server := &http.Server{Handler: mux, ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}
	serving := new(sync.WaitGroup)
	serving.Go(func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			otel.Handle(fmt.Errorf("serve metrics at %s: %w", addr, err))
		}
	})
	return servedReader{reader, server, serving}, nil
}

// A servedReader is read by an HTTP server, which ends with it.
type servedReader struct {
	sdkmetric.Reader
	server  *http.Server
	serving *sync.WaitGroup
}

// Shutdown implements [sdkmetric.Reader].
func (r servedReader) Shutdown(ctx context.Context) error {
	defer r.serving.Wait()
	return errors.Join(r.Reader.Shutdown(ctx), r.server.Shutdown(ctx))
}
