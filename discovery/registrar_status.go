package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// A Status describes the state of a registrar.
type Status struct {
	Name    string        `json:"name"`
	ID      identity.UUID `json:"id"` // new for each start
	Realm   string        `json:"realm"`
	Started time.Time     `json:"started"`
	// Members are the live registrars, including this one. It is empty if gossip is not configured.
	Members   []Member `json:"members"`
	Missing   []Member `json:"-"`         // registrars that vanished without announcing it
	Nodes     int      `json:"nodes"`     // nodes that are up
	Suspects  int      `json:"suspects"`  // nodes that do not answer
	Evicted   int      `json:"evicted"`   // nodes evicted recently
	Actors    int      `json:"actors"`    // actors that are up
	Behind    int      `json:"behind"`    // nodes with registrations that this registrar lacks
	Events    uint64   `json:"events"`    // index of the last event
	Dropped   uint64   `json:"dropped"`   // messages dropped because a queue was full
	Malformed uint64   `json:"malformed"` // messages that were unreadable or not permitted
	BusError  string   `json:"bus_error,omitempty"`

	// Degraded says why answers may be stale or incomplete, or why evictions are suspended. It is empty if the
	// registrar is healthy.
	Degraded string `json:"degraded,omitempty"`
	// Known counts the registrars, including this one and dead ones, but not those that left.
	Known int `json:"known"`
	// Advisories is "on" if the broker reports closed connections, and otherwise says why it does not.
	Advisories string `json:"advisories"`
	Draining   bool   `json:"draining"`
	StateError string `json:"state_error,omitempty"` // why the state is not saved
	Evictions  uint64 `json:"-"`                     // actors evicted since the start; for /metrics
	// HealthScore is the health of the gossip, where 0 is best. From 3 on, the registrar suspends evictions.
	HealthScore int `json:"health_score"`
	// Version is the version of Tandem that this registrar runs.
	Version string `json:"version,omitempty"`
}

// Status returns the state of the registrar.
func (r *Registrar) Status() Status {
	s, _, _ := r.status()
	return s
}

// status also returns s.Degraded and s.StateError as errors that carry their findings.
func (r *Registrar) status() (s Status, degraded, unsaved error) {
	s = Status{
		Name: r.cfg.Name, ID: r.id, Realm: r.subjects.Realm(), Started: r.started.UTC(), Members: []Member{},
		Dropped: r.dropped.Load(), Malformed: r.malformed.Load(), Advisories: *r.advisories.Load(), Version: release.Version,
	}
	if r.gossip != nil {
		s.Members = r.gossip.Registrars()
		s.HealthScore = r.gossip.HealthScore()
		dropped, malformed := r.gossip.Counts()
		s.Dropped += dropped
		s.Malformed += malformed
	}
	if why := r.stateErr.Load(); why != nil {
		unsaved = *why
		s.StateError = unsaved.Error()
	}
	var why finding.Finding
	r.onLoop(func() {
		// Only the loop writes these counters, so reading them here needs no lock.
		s.Events, s.Evictions = r.history.last, r.history.evicted
		r.core.report(&s)
		why = r.core.degraded(time.Now())
	})
	// Degraded gives one reason. The core's comes before the next two, and a bus that is down overrides all.
	if why.Text == "" && r.gossip != nil {
		why.Text = r.gossip.AloneWarning()
	}
	if why.Text == "" && r.cfg.Split != nil {
		why = finding.Finding{Code: finding.Split, Text: r.cfg.Split()}
	}
	if err := r.cfg.Bus.Err(); err != nil { // The core learns of an outage only at its next tick.
		s.BusError = err.Error()
		why = finding.Finding{Text: "bus down: " + s.BusError}
	}
	s.Degraded = why.Text
	if s.Degraded != "" {
		degraded = why.Errorf("%s", why.Text)
	}
	return s, degraded, unsaved
}

// PingAt reports whether the gossip of another registrar answers over UDP at that IP address and port.
// It waits for 200 milliseconds at most.
func (r *Registrar) PingAt(id identity.UUID, addr string) bool {
	return r.gossip != nil && r.gossip.PingAt(id, addr)
}
