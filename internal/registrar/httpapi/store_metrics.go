package httpapi

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	metricLeader      = gauge("tandem_store_leader", "1 if this registrar leads the store and the queue.")
	metricFollowerLag = gauge("tandem_store_follower_lag", "Commits that a follower lacks. Only the leader reports it, and not with PostgreSQL.", "follower")
)

// A StoreMeter has the metrics that the store feeds. It exists before the server, because the store starts first.
type StoreMeter struct {
	terms   prometheus.Counter
	commits prometheus.Histogram
}

// NewStoreMeter returns a meter that has counted nothing.
func NewStoreMeter() *StoreMeter {
	return &StoreMeter{
		terms: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tandem_store_leader_changes_total", Help: "Times that this registrar has become the leader. Add up those of all registrars.",
		}),
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "tandem_store_commit_duration_seconds", Help: "Time that the leader has waited for a commit of the queue.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
		}),
	}
}

// CountLeaderTerm notes that this registrar has become the leader.
func (m *StoreMeter) CountLeaderTerm() { m.terms.Inc() }

// TimeCommit notes how long a commit has taken.
func (m *StoreMeter) TimeCommit(d time.Duration) { m.commits.Observe(d.Seconds()) }

// collectStore sends the metrics about the leader, its commits and its followers.
func (m *metrics) collectStore(out chan<- prometheus.Metric, send func(description, float64, ...string)) {
	cfg := &m.server.cfg
	if cfg.StoreMeter == nil {
		return
	}
	cfg.StoreMeter.terms.Collect(out)
	cfg.StoreMeter.commits.Collect(out)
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
