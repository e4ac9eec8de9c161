package webcore

import (
	"net/http"
	"sync/atomic"
)

// HeaderServers has the stamp of the list of servers that a client knows. A server with another list sets that header of
// its answer to its own stamp and the URLs of its gateways, with spaces between them.
const HeaderServers = "X-Tandem-Servers"

// A ListCheck compares the stamp of a client with the list of a server. It returns the [HeaderServers] of the answer, or
// "" if they agree. stranger is not nil if the client probably means another cluster with the same keys.
type ListCheck func(stamp string) (news string, stranger error)

// Answer tells the client of r if its list is out of date. If r means another cluster and its client can go elsewhere,
// Answer tells it nothing, and returns the reason to refuse r. c may be nil.
func (c ListCheck) Answer(w http.ResponseWriter, r *http.Request) (refusal error) {
	stamp := r.Header.Get(HeaderServers)
	if c == nil || stamp == "" {
		return nil
	}
	news, stranger := c(stamp)
	if stranger != nil && r.Header.Get(HeaderFailover) == "true" {
		return stranger
	}
	if news != "" {
		w.Header().Set(HeaderServers, news)
	}
	return nil
}

// A ListStamp tells a client when its list of servers is out of date. It is safe for concurrent use. The zero value and nil
// notice nothing.
type ListStamp struct {
	stamp   atomic.Pointer[string]
	isStale atomic.Bool
}

// Set takes the stamp of a list that the client has learned. It may be empty.
func (s *ListStamp) Set(stamp string) {
	s.stamp.Store(&stamp)
	s.isStale.Store(false)
}

// AddTo adds the stamp to r.
func (s *ListStamp) AddTo(r *http.Request) {
	if s == nil {
		return
	}
	if stamp := s.stamp.Load(); stamp != nil && *stamp != "" {
		r.Header.Set(HeaderServers, *stamp)
	}
}

// Note looks at the answer to such a request.
func (s *ListStamp) Note(resp *http.Response) {
	if s != nil && resp.Header.Get(HeaderServers) != "" {
		s.isStale.Store(true)
	}
}

// TakeChange reports whether a server has said since the last call that its list is another.
func (s *ListStamp) TakeChange() bool { return s != nil && s.isStale.Swap(false) }
