//go:build unix

package server_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/otel"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

// setupWithMetrics has metrics in both libraries, of which some clash or fail, and does one run.
func setupWithMetrics(ctx context.Context, node *cluster.Node) error {
	service.Metrics(ctx, prometheus.DefaultGatherer)
	if _, isSDK := otel.GetMeterProvider().(*sdkmetric.MeterProvider); !isSDK {
		return errors.New("the global provider is not that of the SDK")
	}
	promauto.NewCounter(prometheus.CounterOpts{Name: "shop_orders_total"}).Inc()
	promauto.NewSummary(prometheus.SummaryOpts{Name: "shop_basket"}).Observe(1)
	promauto.NewCounter(prometheus.CounterOpts{Name: "tandem_nats_disconnected"}).Inc()
	service.Metrics(ctx, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return nil, errors.New("it is broken") }))
	for _, library := range []string{"one", "another"} {
		visits, err := otel.Meter(library).Int64Counter("shop.visits")
		if err != nil {
			return err
		}
		visits.Add(ctx, 1)
	}
	greeter, err := node.Spawn(ctx, "greeter", Greet.Serve(greet))
	if err != nil {
		return err
	}
	run, err := Greet.Queue(ctx, greeter, "Ann", cluster.RunOptions{})
	if err == nil {
		_, err = run.Wait(ctx)
	}
	return err
}

// seriesName returns the name of a series with those labels, of which the empty ones do not count.
func seriesName(name string, labels map[string]string) string {
	maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
	if name == "tandem_certificate_expiry_seconds" { // One page has that of the node, and the other that of the registrar.
		delete(labels, "role")
	}
	return fmt.Sprint(name, labels)
}

// scrape returns the series of a page, and the values of its gauges.
func scrape(t *testing.T, url, token string) map[string]float64 {
	t.Helper()
	req, err := http.NewRequestWithContext(testkit.Soon(t), http.MethodGet, url+"/metrics", nil)
	noError(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	res, err := client.Do(req)
	noError(t, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s answers %s", req.URL, res.Status)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(res.Body)
	noError(t, err)
	delete(families, "target_info") // It stands for the resource.
	all := make(map[string]float64)
	for name, family := range families {
		for _, m := range family.GetMetric() {
			labels := make(map[string]string)
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			all[seriesName(name, labels)] = m.GetGauge().GetValue()
		}
	}
	return all
}

// collected returns the series of sink, under the names that a collector gives them for Prometheus.
func collected(t *testing.T, sink *otlpsink.Sink) map[string]float64 {
	t.Helper()
	series, err := sink.WaitForSeries(t.Context(), func([]otlpsink.Series) bool { return true })
	noError(t, err)
	namer := otlptranslator.NewMetricNamer("", otlptranslator.UnderscoreEscapingWithSuffixes)
	all := make(map[string]float64)
	for _, s := range series {
		m := otlptranslator.Metric{Name: s.Name, Unit: s.Unit}
		if s.IsCounter {
			m.Type = otlptranslator.MetricTypeMonotonicCounter
		}
		name, err := namer.Build(m)
		noError(t, err)
		labels := make(map[string]string)
		for key, value := range s.Attributes {
			labels[strings.ReplaceAll(key, ".", "_")] = fmt.Sprint(value)
		}
		all[seriesName(name, labels)] += s.Value
	}
	return all
}

const endedRun = "tandem_runs_ended_totalmap[function:greet machine:shop-server outcome:ok tandem_pool:greeter]"

func TestMain_aCollectorGetsAllThatCanBeScraped(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	noError(t, err)
	t.Cleanup(func() { _ = sink.Close() })
	p := startOnTerminal(t, "measured", "TANDEM_NAME=shop", "OTEL_METRIC_EXPORT_INTERVAL=200", "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT="+sink.URL()+"/v1/metrics")
	p.await("service ready")
	testkit.Retry(t, func() error {
		if n := collected(t, sink)[endedRun]; n != 1 {
			return fmt.Errorf("the collector counts %v runs", n)
		}
		return nil
	})
	node := scrape(t, p.await(`"probes","url":"(.*?)"`), "")
	registrar := scrape(t, p.await(`dashboard +(\S+)`), p.await(`admin~\S+`))
	for _, name := range []string{"shop_orders_total", "shop_basket", "shop_visits_total", "tandem_nats_disconnected"} {
		if value, isThere := node[seriesName(name, nil)]; !isThere || value != 0 {
			t.Errorf("the page of the node lacks %s, or it is %v", name, value)
		}
	}
	for name := range registrar {
		isOurs := strings.HasPrefix(name, "tandem_") && !strings.HasPrefix(name, "tandem_certificate_")
		if _, isTwice := node[name]; isTwice && isOurs {
			t.Errorf("both pages have %s", name)
		}
	}
	p.await("some metrics of the program are left out")
	maps.Copy(node, registrar)
	testkit.Retry(t, func() error {
		got := collected(t, sink)
		missing := slices.DeleteFunc(slices.Sorted(maps.Keys(node)), func(name string) bool { _, has := got[name]; return has })
		if len(missing) > 0 {
			return fmt.Errorf("the collector lacks %q", missing)
		}
		return nil
	})
}

func TestMain_refusesARegistryBesideAProviderOfTheProgram(t *testing.T) {
	t.Parallel()
	p := startMain(t, "metered")
	p.exits(1)
	p.await("error: .*service.Metrics has no effect with a MeterProvider of your own")
}

func TestStart_givesTheMetricsOfTheRegistrarOnlyToTheProviderForThem(t *testing.T) {
	t.Parallel()
	node, registrar := sdkmetric.NewManualReader(), sdkmetric.NewManualReader()
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, RegistrarMeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(registrar))})
	start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Node: cluster.Config{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(node))}})
	queueGreeting(t, s.Node().Named("greeter"))
	names := func(reader sdkmetric.Reader) (names []string) {
		var all metricdata.ResourceMetrics
		noError(t, reader.Collect(t.Context(), &all))
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				names = append(names, m.Name)
			}
		}
		return names
	}
	for _, name := range []string{"tandem.queue.runs.waiting", "tandem.runs.ended", "tandem.store.commit.duration"} {
		testkit.Retry(t, func() error {
			if got := names(registrar); !slices.Contains(got, name) {
				return fmt.Errorf("%s is not among %q", name, got)
			}
			return nil
		})
	}
	if got := names(node); len(got) == 0 || slices.Contains(got, "tandem.registrar.ready") {
		t.Errorf("the provider of a node gets %q", got)
	}
	noError(t, s.Close())
	if slices.Contains(names(registrar), "tandem.registrar.ready") {
		t.Error("a closed server still reports")
	}
}
