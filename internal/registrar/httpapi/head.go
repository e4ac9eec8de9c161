package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
)

// Headers of answers.
const (
	headerIndex     = "X-Tandem-Index"
	headerReset     = "X-Tandem-Index-Reset"
	headerRegistrar = "X-Tandem-Registrar"
	headerStaleness = "X-Tandem-Staleness-Ms"
	headerPeers     = "X-Tandem-Peers"
	headerDegraded  = "X-Tandem-Degraded"
)

// A Head begins most answers. It says which registrar answers, and whether that may be out of date.
type Head struct {
	API         string `json:"api" enum:"v1" doc:"Version of the document."`
	Registrar   string `json:"registrar" doc:"Name of the registrar that answers."`
	Index       string `json:"index,omitempty" doc:"Where a blocking query or a watch continues."`
	StalenessMS int64  `json:"staleness_ms" doc:"How long ago the registrar last heard from a node in the answer: the node for which that is longest."`
	Degraded    string `json:"degraded,omitempty" doc:"Why the answer may be out of date. It is absent if there is no problem."`
}

// Doubt returns why the answer may be out of date, or "".
func (h Head) Doubt() string { return h.Degraded }

// A view is the state of a registrar at the beginning of an answer.
type view struct {
	discovery.Status
	at       time.Time
	index    index
	degraded string
}

// currentView returns the registrar's current state, with the index of its last event, and why answers may be out of
// date. Handlers call it before they read their data, so that the data includes all events up to the index.
func (s *Server) currentView() view {
	v := view{at: time.Now(), index: s.feed.now(), Status: s.cfg.Registrar.Status()}
	v.degraded = v.Degraded
	if err := s.notReady(); err != nil {
		v.degraded = cmp.Or(v.degraded, err.Error())
	}
	return v
}

// alive returns how many registrars are alive, including this one.
func (v view) alive() int { return max(len(v.Members), 1) }

// known returns how many registrars there should be.
func (v view) known() int { return max(v.Known, v.alive()) }

// headWithStaleness returns the fields with which most answers begin. staleness is the longest time since a node in
// the answer was heard from.
func (v view) headWithStaleness(staleness time.Duration) Head {
	return Head{
		API: apiVersion, Registrar: v.Name, Index: v.index.String(),
		StalenessMS: staleness.Milliseconds(), Degraded: v.degraded,
	}
}

// sinceSeen returns how long ago this registrar heard from a node, or zero if it knows the node only from other
// registrars.
func (v view) sinceSeen(seen time.Time) time.Duration {
	if seen.IsZero() {
		return 0
	}
	return max(v.at.Sub(seen), 0)
}

// setHeaders adds the response headers that say which registrar answers, and how up to date it is.
func (v view) setHeaders(h http.Header, head Head) {
	h.Set(headerIndex, head.Index)
	h.Set(headerRegistrar, v.ID.String())
	h.Set(headerStaleness, strconv.FormatInt(head.StalenessMS, 10))
	h.Set(headerPeers, fmt.Sprintf("%d/%d", v.alive(), v.known()))
	if head.Degraded != "" {
		h.Set(headerDegraded, strings.Map(toPrintableASCII, head.Degraded))
	}
}

// toPrintableASCII replaces characters that not every client accepts in a header.
func toPrintableASCII(r rune) rune {
	if r < ' ' || r > '~' {
		return '?'
	}
	return r
}

// A headed is a response with the headers that view.setHeaders writes.
type headed[T any] struct {
	Index     string `header:"X-Tandem-Index" doc:"Where a blocking query or a watch continues."`
	Registrar string `header:"X-Tandem-Registrar" doc:"Uuid of the registrar that answers. It changes with every start."`
	Staleness string `header:"X-Tandem-Staleness-Ms" doc:"The same as staleness_ms."`
	Peers     string `header:"X-Tandem-Peers" doc:"How many registrars are alive, and how many are known, like 2/3."`
	Degraded  string `header:"X-Tandem-Degraded" doc:"The same as degraded."`
	Body      T
}

// answerWith returns body with the headers that say which registrar answers, and how up to date it is. huma takes
// headers from the fields of a response, so they are copied there.
func answerWith[T any](v view, head Head, body T) *headed[T] {
	h := http.Header{}
	v.setHeaders(h, head)
	return &headed[T]{
		h.Get(headerIndex), h.Get(headerRegistrar), h.Get(headerStaleness), h.Get(headerPeers), h.Get(headerDegraded), body,
	}
}
