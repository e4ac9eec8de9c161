package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Member is a live registrar, according to gossip.
type Member struct {
	Name string        `json:"name"`
	ID   identity.UUID `json:"id"` // new for each start
	Addr string        `json:"addr"`
	// Route is its [GossipConfig].Route.
	Route string `json:"-"`
}

// A Status describes the state of a registrar.
type Status struct {
	Name      string        `json:"name"`
	ID        identity.UUID `json:"id"` // fresh per start
	Realm     string        `json:"realm"`
	Started   time.Time     `json:"started"`
	Members   []Member      `json:"members"`   // live registrars, itself included; none if gossip is not configured
	Missing   []Member      `json:"-"`         // registrars that gossip has lost, and that did not say that they leave
	Nodes     int           `json:"nodes"`     // that are up
	Suspects  int           `json:"suspects"`  // nodes that do not answer
	Evicted   int           `json:"evicted"`   // nodes evicted lately
	Actors    int           `json:"actors"`    // that are up
	Behind    int           `json:"behind"`    // nodes that registered something that this registrar does not have yet
	Events    uint64        `json:"events"`    // index of the last one
	Dropped   uint64        `json:"dropped"`   // messages that came too fast
	Malformed uint64        `json:"malformed"` // messages that could not be read, or that their sender may not send
	BusError  string        `json:"bus_error,omitempty"`

	Degraded    string `json:"degraded,omitempty"` // why answers may be out of date or incomplete, or why nobody is evicted; empty if all is well
	Known       int    `json:"known"`              // registrars, including itself and dead ones, but not those that left
	Advisories  string `json:"advisories"`         // whether the broker reports ended connections: "on", or why not
	Draining    bool   `json:"draining"`
	StateError  string `json:"state_error,omitempty"` // why the state is not saved
	Evictions   uint64 `json:"-"`                     // of actors, since it started; for /metrics
	HealthScore int    `json:"health_score"`          // of the gossip: 0 is good; from 3 on this registrar judges nobody
}

// Status returns the state of the registrar.
func (r *Registrar) Status() Status {
	s := Status{
		Name: r.cfg.Name, ID: r.id, Realm: r.subjects.realm(), Started: r.started, Members: []Member{},
		Dropped: r.dropped.Load(), Malformed: r.malformed.Load(), Advisories: r.advisories,
	}
	if r.gossip != nil {
		s.Members = r.gossip.registrars()
		s.HealthScore = r.gossip.list.GetHealthScore()
	}
	if why := r.stateErr.Load(); why != nil {
		s.StateError = *why
	}
	r.ask(func() {
		s.Events, s.Evictions = r.history.last, r.history.evicted
		r.core.report(time.Now(), &s)
	})
	if s.Degraded == "" && r.gossip != nil {
		s.Degraded = r.gossip.lonely()
	}
	if s.Degraded == "" && r.cfg.Split != nil {
		s.Degraded = r.cfg.Split()
	}
	if err := r.cfg.Bus.Err(); err != nil { // The core may not have looked yet.
		s.BusError = err.Error()
		s.Degraded = "bus down: " + s.BusError
	}
	return s
}

// PingAt reports whether the gossip of another registrar answers over UDP at that IP address and port.
// It waits for 200 milliseconds at most.
func (r *Registrar) PingAt(id identity.UUID, addr string) bool {
	return r.gossip != nil && r.gossip.pingAt(id.String(), addr)
}
