package httpapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/telemetry"
)

// metrics are the metrics of a registrar. Each is declared once, by gauge or counter, and read by collect: here for
// /metrics, and in export_metrics.go for OpenTelemetry. Series that name a node are limited in number and expire, since
// there would otherwise be one for each node that ever existed.
type metrics struct {
	server  *Server
	handler http.Handler

	mu       sync.Mutex           // Guards requests.
	requests map[[2]string]uint64 // By the labels of metricRequests.
}

// newMetrics returns the metrics of the server. Its page also has those of the Go runtime and the process. It serves up
// to four scrapes at once, and refuses any more.
func newMetrics(of *Server) *metrics {
	m := &metrics{server: of, requests: make(map[[2]string]uint64)}
	registry := prometheus.NewRegistry()
	registry.MustRegister(m, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if of.cfg.StoreMeter != nil {
		registry.MustRegister(of.cfg.StoreMeter.commits)
	}
	m.handler = promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4})
	return m
}

// count counts a response. It labels by route pattern, not by path, to keep the number of series small.
func (m *metrics) count(r *http.Request, code int) {
	_, route, _ := strings.Cut(r.Pattern, " ")
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests[[2]string{cmp.Or(route, "other"), strconv.Itoa(code)}]++
}

// countedRequests returns a copy of the counts of responses.
func (m *metrics) countedRequests() map[[2]string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.requests)
}

// A description is one metric of a registrar. Its name is the one in Prometheus.
type description struct {
	*prometheus.Desc
	kind       prometheus.ValueType
	name, help string
	labels     []string
}

// declared has all metrics but the histogram of the store. It is complete once the variables of the package are set.
var declared []description

func declare(kind prometheus.ValueType, name, help string, labels []string) description {
	d := description{prometheus.NewDesc(name, help, labels, nil), kind, name, help, labels}
	declared = append(declared, d)
	return d
}

func gauge(name, help string, labels ...string) description {
	return declare(prometheus.GaugeValue, name, help, labels)
}

func counter(name, help string, labels ...string) description {
	return declare(prometheus.CounterValue, name, help, labels)
}

// textName returns a name of package telemetry as Prometheus writes it.
func textName(name string) string { return strings.ReplaceAll(name, ".", "_") }

var (
	metricEntries = gauge(textName(telemetry.MetricRegistryEntries), "Registered actors, by the state of their nodes.", "state")
	// Metric: Nodes that are up, suspect, or were evicted recently.
	metricNodes     = gauge("tandem_registry_nodes", "Nodes, by state.", "state")
	metricVersions  = gauge("tandem_registry_versions", "Live nodes and registrars, by their version of Tandem.", "role", "version")
	metricEvictions = counter(textName(telemetry.MetricEvictions)+"_total", "Actors whose nodes were evicted.")
	metricBehind    = gauge("tandem_registry_behind", "Nodes with registrations that this registrar does not have yet.")
	metricEvents    = counter("tandem_registry_events_total", "Changes of the registry.")
	metricDropped   = counter("tandem_registry_dropped_total", "Messages that were dropped because too many came at once.")
	metricMalformed = counter("tandem_registry_malformed_total", "Messages that could not be read, or that their sender was not allowed to send.")
	metricMembers   = gauge(textName(telemetry.MetricMembers), "Known registrars, including this one, by state.", "state")
	// Metric: 0 if gossip is answered in time. From 3 on, the registrar evicts no node.
	metricHealth   = gauge("tandem_registrar_health_score", "Health score of the gossip; 0 is healthy.")
	metricDegraded = gauge("tandem_registrar_degraded", "1 if answers may be out of date, or dead nodes are not evicted.")
	metricReady    = gauge("tandem_registrar_ready", "1 if /readyz passes.")
	metricDraining = gauge("tandem_registrar_draining", "1 if the registrar drains and leaves queries to others.")
	metricExpiry   = gauge(textName(telemetry.MetricCertificateExpiry)+"_seconds", "When the certificate or one of its authorities expires, in Unix time.")
	metricWatchers = gauge("tandem_registrar_watchers", "Open streams.")
	metricWaiters  = gauge("tandem_registrar_waiters", "Queries that wait for a change.")
	metricRequests = counter("tandem_http_requests_total", "HTTP requests, by route and status code. Code 499 counts requests whose clients disconnected.", "route", "code")

	metricHistoryBytes   = gauge("tandem_history_size_bytes", "Bytes of the history's file that are in use.")
	metricHistoryOldest  = gauge("tandem_history_oldest_seconds", "How far back the history reaches, in Unix time.")
	metricHistoryFailing = gauge("tandem_history_failing", "1 if the history cannot be saved, or its file is damaged or of a later release.")
	metricHistoryDropped = counter("tandem_history_dropped_total", "Records and events that this registrar could not save when they arrived.")
	metricCallsDropped   = counter("tandem_history_calls_dropped_total", "Failed calls that the history lacks, because they came too fast for a node or for this registrar.")
	metricCallsEvicted   = counter("tandem_history_calls_evicted_total", "Failed calls that this registrar has removed, because they exceeded their share of the size.")
	metricHistoryLost    = gauge("tandem_history_lost", "Records and events that were dropped or damaged, and have not been copied back.")
	metricHistoryShort   = gauge("tandem_history_short", "1 if the limit on the size has removed records that are younger than the limit on the age.")
	metricHistoryEvicted = counter("tandem_history_evicted_total", "Records and events that the limit on the size has removed.")

	metricVoters      = gauge("tandem_voters_failing", "1 if a registrar does not vote on names, or more registrars run than should vote.")
	metricWarning     = gauge("tandem_registrar_warning", "1 if a check of /healthz passes with a warning.", "check")
	metricClockOffset = gauge("tandem_registrar_clock_offset_seconds", "How much the clock is ahead of that of the majority of registrars; without a majority, the largest difference.")
)

// Describe sends nothing, which makes this an unchecked collector for Prometheus.
func (*metrics) Describe(chan<- *prometheus.Desc) {}

// Collect sends the registrar's current metrics to Prometheus.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	m.collect(context.Background(), func(d description, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d.Desc, d.kind, value, labels...)
	})
}

// collect calls send for each series, from several goroutines. Parts that are not configured have none.
func (m *metrics) collect(ctx context.Context, send func(d description, value float64, labels ...string)) {
	s := m.server.cfg.Registrar.Status()
	nodes, entries := make(map[discovery.State]int), make(map[discovery.State]int)
	records := m.server.cfg.Registrar.Nodes()
	for kind, n := range countVersions(s, records) {
		send(metricVersions, float64(n), string(kind.role), kind.version)
	}
	for _, n := range records {
		nodes[n.State]++
		entries[n.State] += n.Actors
	}
	for _, state := range []discovery.State{discovery.StateUp, discovery.StateSuspect, discovery.StateEvicted} {
		send(metricNodes, float64(nodes[state]), string(state))
		send(metricEntries, float64(entries[state]), string(state))
	}
	send(metricEvictions, float64(s.Evictions))
	send(metricBehind, float64(s.Behind))
	send(metricEvents, float64(s.Events))
	send(metricDropped, float64(s.Dropped))
	send(metricMalformed, float64(s.Malformed))
	// Without gossip, Members is empty, but this registrar is alive.
	alive := max(len(s.Members), 1)
	send(metricMembers, float64(alive), "alive")
	send(metricMembers, float64(max(s.Known, alive)-alive), "dead")
	send(metricHealth, float64(s.HealthScore))
	send(metricDegraded, oneIf(s.Degraded != ""))
	send(metricReady, oneIf(m.server.notReady() == nil))
	send(metricDraining, oneIf(s.Draining))
	if cert, _ := m.server.cfg.Certificate(); cert != nil {
		send(metricExpiry, float64(cert.NotAfter.Unix()))
	}
	if m.server.cfg.History != nil {
		history := m.server.cfg.History.Status()
		send(metricHistoryBytes, float64(history.Bytes))
		send(metricHistoryOldest, float64(history.Oldest.Unix()))
		send(metricHistoryFailing, oneIf(history.IsFailing))
		send(metricHistoryDropped, float64(history.Dropped))
		send(metricCallsDropped, float64(history.DroppedCalls))
		send(metricCallsEvicted, float64(history.EvictedCalls))
		send(metricHistoryLost, float64(history.Lost))
		send(metricHistoryShort, oneIf(history.Short))
		send(metricHistoryEvicted, float64(history.Evicted))
	}
	// Registrars vote on which node may run an actor that must exist only once. Check fails if one of them does not
	// vote, or if more of them run than should vote.
	if m.server.cfg.Voter != nil {
		send(metricVoters, oneIf(m.server.cfg.Voter.Check() != nil))
	}
	if m.server.cfg.Clocks != nil {
		send(metricClockOffset, m.server.cfg.Clocks().Offset)
	}
	// These are the health checks that can end in a warning. They also fill in a Status, which is not needed here.
	for _, c := range m.server.gradedChecks(new(Status)) {
		send(metricWarning, oneIf(c.warns()), c.name)
	}
	// These may each wait for the store.
	var reading sync.WaitGroup
	reading.Go(func() { m.collectOutcomes(ctx, send) })
	reading.Go(func() { m.collectMachines(ctx, send) })
	m.collectQueue(ctx, send)
	reading.Wait()
	m.collectStore(send)
	for labels, n := range m.countedRequests() {
		send(metricRequests, float64(n), labels[:]...)
	}
	send(metricWatchers, float64(len(m.server.streamSlots)))
	send(metricWaiters, float64(len(m.server.waitSlots)))
}

// A processKind has the labels of metricVersions.
type processKind struct {
	role    discovery.Role
	version string
}

// countVersions counts the live registrars, and the nodes that are not evicted, by role and version.
func countVersions(s discovery.Status, nodes []discovery.NodeRecord) map[processKind]int {
	counts := make(map[processKind]int)
	for _, n := range nodes {
		if n.State != discovery.StateEvicted {
			counts[processKind{discovery.RoleNode, release.Describe(n.Version)}]++
		}
	}
	for _, m := range s.Members {
		counts[processKind{discovery.RoleRegistrar, release.Describe(m.Version)}]++
	}
	// Without gossip, there is no list of members, so the registrar counts itself.
	if len(s.Members) == 0 {
		counts[processKind{discovery.RoleRegistrar, release.Describe(s.Version)}]++
	}
	return counts
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
