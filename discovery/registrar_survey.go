package discovery

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/identity"
)

// A broker visits all of its connections for each question. One list of all nodes saves those visits, but is long.
const (
	// minShared is the number of unanswered probes from which the list is cheaper than a question for each.
	minShared = 3
	// maxListed is the most instances for which the list is fetched. A longer one would hold up the heartbeats that
	// share the registrar's connection.
	maxListed = 512
)

// A lister is an [Oracle] that can also answer for many subjects at once.
type lister interface {
	// Held returns the subscriptions of the connections that subscribe to a subject of the pattern. If known is false,
	// some may be missing.
	Held(ctx context.Context, pattern string) (subjects map[string]bool, known bool)
}

// A survey asks the brokers for the probes that began in one step. Later probes do not share it, because its list may
// show a node that has died since.
type survey struct {
	registrar  *Registrar
	lister     lister       // nil if each probe asks for itself
	unanswered atomic.Int64 // probes that may still ask

	once   sync.Once
	listed chan struct{} // closed when held and known are set
	held   map[string]bool
	known  bool
}

// newSurvey returns the survey for so many probes. It must be called on the loop.
func (r *Registrar) newSurvey(probes int) *survey {
	s := &survey{registrar: r, listed: make(chan struct{})}
	s.unanswered.Store(int64(probes))
	if len(r.core.list) <= maxListed {
		s.lister, _ = r.cfg.Oracle.(lister)
	}
	return s
}

// holds reports whether a broker has the subscription on which node gets its probes. If known is false, an answer is
// missing.
func (s *survey) holds(ctx context.Context, node identity.UUID) (holds, known bool) {
	r := s.registrar
	subject := r.subjects.Probe(node)
	switch {
	case r.cfg.Oracle == nil:
		return false, true // No broker is asked, so no answer is missing.
	case s.lister == nil, s.unanswered.Load() < minShared:
		return r.cfg.Oracle.Holds(ctx, subject)
	}
	s.once.Do(func() { r.wg.Go(s.list) }) // The list must outlast this probe, whose node may yet answer.
	select {
	case <-s.listed:
		return s.held[subject], s.held[subject] || s.known
	case <-ctx.Done():
		return false, false
	}
}

// list fetches the list of all nodes that the brokers see.
func (s *survey) list() {
	defer close(s.listed)
	r := s.registrar
	ctx, stop := context.WithTimeout(r.done, r.requester.Timeout(probeWait, 1))
	defer stop()
	s.held, s.known = s.lister.Held(ctx, r.subjects.Probes())
}
