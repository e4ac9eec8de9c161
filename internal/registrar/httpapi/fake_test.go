package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/tandem-actors/tandem/discovery"
)

// A fake is a registrar of which a test decides what it says. What the test
// leaves open, the embedded one answers.
type fake struct {
	Registrar
	status  discovery.Status
	actors  []discovery.Record
	err     error
	target  discovery.EvictTarget // of the last eviction
	drained bool
}

func (f *fake) Status() discovery.Status { return f.status }
func (f *fake) List(discovery.Query) []discovery.Record {
	return f.actors
}

func (f *fake) Evict(_ context.Context, t discovery.EvictTarget) (discovery.EvictResult, error) {
	f.target = t
	return discovery.EvictResult{Actors: 3}, f.err
}

func (f *fake) Drain(context.Context) error {
	f.drained = true
	return f.err
}

func (f *fake) Nodes() []discovery.NodeRecord { return nil }

// An answered is an answer that is kept.
type answered struct{ *httptest.ResponseRecorder }

// SetWriteDeadline does nothing, because a write to a recorder cannot block.
func (answered) SetWriteDeadline(time.Time) error { return nil }

// SetReadDeadline does nothing, because the request is in memory.
func (answered) SetReadDeadline(time.Time) error { return nil }

// answerTo returns the answer of s to a request that came from nowhere.
func answerTo(s *Server, r *http.Request) answered {
	w := answered{httptest.NewRecorder()}
	s.web.Handler().ServeHTTP(w, r)
	return w
}
