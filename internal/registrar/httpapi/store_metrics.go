package httpapi

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/metric"
)

var (
	metricLeader      = gauge("tandem_store_leader", "1 if this registrar leads the store and the queue.")
	metricLeaderTerms = counter("tandem_store_leader_changes_total", "Times that this registrar has become the leader. Add up those of all registrars.")
	metricFollowerLag = gauge("tandem_store_follower_lag", "Commits that a follower lacks. Only the leader reports it, and not with PostgreSQL.", "follower")
)

// A StoreMeter has the metrics that the store feeds. It exists before the server, because the store starts first.
type StoreMeter struct {
	terms atomic.Uint64
	// OpenTelemetry cannot read a histogram when it exports, so a commit is noted in both.
	commits         prometheus.Histogram
	exportedCommits metric.Float64Histogram
}

// NewStoreMeter returns a meter that has counted nothing. provider is [Config.Meters].
func NewStoreMeter(provider metric.MeterProvider) *StoreMeter {
	commits := histogram("tandem_store_commit_duration_seconds", "Time that the leader has waited for a commit of the queue.")
	return &StoreMeter{commits: prometheus.NewHistogram(commits), exportedCommits: exportHistogram(provider, &commits)}
}

// histogram declares a histogram of durations from half a millisecond to 16 seconds.
func histogram(name, help string) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16)}
}

// CountLeaderTerm notes that this registrar has become the leader.
func (m *StoreMeter) CountLeaderTerm() { m.terms.Add(1) }

// TimeCommit notes how long a commit has taken.
func (m *StoreMeter) TimeCommit(d time.Duration) {
	m.commits.Observe(d.Seconds())
	m.exportedCommits.Record(context.Background(), d.Seconds())
}

// collectStore sends the metrics about the leader and its followers.
func (m *metrics) collectStore(send func(description, float64, ...string)) {
	cfg := &m.server.cfg
	if cfg.StoreMeter == nil {
		return
	}
	send(metricLeaderTerms, float64(cfg.StoreMeter.terms.Load()))
	r := cfg.Servers.Replication()
	isLeader := r.LeaderID == cfg.Registrar.Status().ID
	send(metricLeader, oneIf(isLeader))
	lags := make(map[string]uint64) // Two members may have one name, and a repeated series would fail the scrape.
	for _, replica := range r.Replicas {
		if isLeader && !replica.IsLeader && replica.Lag != nil {
			lags[replica.Name] = max(lags[replica.Name], *replica.Lag)
		}
	}
	for name, lag := range lags {
		send(metricFollowerLag, float64(lag), name)
	}
}
