package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// apiVersion is the value of the api field in every response.
const apiVersion = "v1"

// Actors is a list of actors.
type Actors struct {
	Head
	Total  int                `json:"total" doc:"How many actors the query selects, on all pages together."`
	Next   string             `json:"next,omitempty" doc:"The cursor of the next page. It is absent on the last page."`
	Actors []discovery.Record `json:"actors"`
}

// Actor is one actor.
type Actor struct {
	Head
	discovery.Record
}

// Nodes is a list of nodes, sorted by name and uuid.
type Nodes struct {
	Head
	Nodes []discovery.NodeRecord `json:"nodes"`
}

// NodeState returns the state of n for people: "draining" if it is up and drains, and otherwise
// its State.
func NodeState(n discovery.NodeRecord) string {
	if n.State == discovery.StateUp && n.Draining {
		return "draining"
	}
	return string(n.State)
}

// A Peer is a registrar that is alive.
type Peer struct {
	discovery.Member
	Self bool `json:"self" doc:"Whether this registrar answers the request."`
}

// Registrars is a list of the registrars that share what they know.
type Registrars struct {
	Head
	Known      int    `json:"known" doc:"How many registrars there should be. It includes dead ones."`
	Registrars []Peer `json:"registrars"`
}

// Status is the state of a registrar.
type Status struct {
	API   string `json:"api" enum:"v1"`
	Index string `json:"index" doc:"A watch from this index gets all later events."`
	discovery.Status
	Ready    bool   `json:"ready"`
	NotReady string `json:"not_ready,omitempty" doc:"Why it is not ready."`
	Watchers int    `json:"watchers" doc:"Number of open streams."`
	Waiters  int    `json:"waiters" doc:"Number of queries that wait for a change."`
	// TokensError is what is wrong with the file of tokens. Those that cannot be read are refused.
	TokensError string `json:"tokens_error,omitempty" doc:"What is wrong with the file of tokens. Those that cannot be read are refused."`

	CertificateExpires time.Time `json:"certificate_expires,omitzero" doc:"When its certificate, or that of an authority above it, expires."`
	CertificateError   string    `json:"certificate_error,omitempty" doc:"What is wrong with the files for TLS, or that it is time to renew them."`

	VotersError string `json:"voters_error,omitempty" doc:"Which registrars do not vote on the names of singletons and entities, and why."`

	History HistoryStatus `json:"history,omitzero"`
	Clock   ClockStatus   `json:"clock,omitzero" doc:"Absent until the registrar has read the clock of another."`

	Warnings []string `json:"warnings,omitempty" doc:"The texts of voters_error, history.error and clock.error that are only advice or past losses. They fail no check."`

	Findings []finding.Finding `json:"findings,omitempty" doc:"The faults and then the warnings in this status, for programs."`
}

// A ClockStatus says how the clock of a registrar compares with those of the others.
type ClockStatus struct {
	Compared int     `json:"compared" doc:"How many other clocks it has read."`
	Offset   float64 `json:"offset_seconds" doc:"How much its clock is at least ahead of that of the majority, or behind if negative. Without a majority, the largest difference to another."`
	Problem  string  `json:"error,omitempty" doc:"Which clocks differ by more than a second."`
}

// An answer is a response with status 200 and a body of type T.
type answer[T any] struct{ Body T }

// register declares every operation.
func (s *Server) register(api huma.API) {
	huma.Register(api, s.listOperation(api), s.listActors)
	huma.Register(api, readOperation("get-actor", "/v1/actors/{uuid}", "Show an actor", http.StatusNotFound), s.getActor)
	huma.Register(api, readOperation("list-nodes", "/v1/nodes", "List nodes"), s.listNodes)
	huma.Register(api, readOperation("list-leases", "/v1/leases", "List who holds the names of singletons and entities", http.StatusServiceUnavailable), s.listLeases)
	huma.Register(api, readOperation("list-registrars", "/v1/registrars", "List registrars"), s.listRegistrars)
	huma.Register(api, readOperation("get-status", "/v1/status", "Show the state of the registrar"), s.getStatus)
	huma.Register(api, readOperation("get-reach", "/v1/reach", "Try the ports of the other registrars", http.StatusServiceUnavailable), s.getReach)
	huma.Register(api, checkupOperation(), s.getCheckup)
	huma.Register(api, s.watchOperation(api), s.watch)
	huma.Register(api, readOperation("list-contexts", "/v1/contexts", "List running contexts"), s.listContexts)
	huma.Register(api, cancelOperation(), s.cancel)
	huma.Register(api, cancelOwnerOperation(), s.cancelOwner)
	s.registerRuns(api)
	huma.Register(api, queuesOperation(), s.listQueues)
	huma.Register(api, poolsOperation(), s.listPools)
	huma.Register(api, backupOperation(), s.getBackup)
	huma.Register(api, s.eventsOperation(api), s.events)
	huma.Register(api, s.explainOperation(), s.explain)
	huma.Register(api, adminOperation("evict-node", "/v1/nodes/{uuid}/evict", "Evict a node",
		"Remove a node that does not answer, and its actors, at all registrars. If the node answers, nothing changes.",
		http.StatusNotFound, http.StatusConflict), s.evict)
	huma.Register(api, drainNodeOperation(), s.drainNode)
	huma.Register(api, declareDeadOperation(), s.declareDead)
	s.registerMachines(api)
	s.registerServers(api)
	s.registerTokens(api)
	huma.Register(api, adminOperation("drain", "/v1/drain", "Prepare to stop the registrar",
		"The registrar is no longer ready, and leaves queries and evictions to the other registrars, but still answers lists. "+
			"Status 409 means that it belongs to the only server of its cluster.", http.StatusConflict), s.drainRegistrar)
	huma.Register(api, readOperation("livez", "/livez", "Whether the process works, whatever the state of the cluster"), s.livez)
	huma.Register(api, readOperation("readyz", "/readyz", "Whether answers are up to date", http.StatusServiceUnavailable), s.readyz)
	huma.Register(api, readOperation("healthz", "/healthz", "Whether there is no present fault", http.StatusServiceUnavailable), s.healthz)
	describeHealth(api.OpenAPI().Paths["/healthz"].Get)
}

func readOperation(id, path, summary string, errors ...int) huma.Operation {
	return huma.Operation{OperationID: id, Method: http.MethodGet, Path: path, Summary: summary, Errors: errors}
}

// listHeaders returns the OpenAPI description of the response headers of a list.
func listHeaders() map[string]*huma.Param {
	all := make(map[string]*huma.Param)
	for name, doc := range map[string]string{
		headerIndex: "Where a blocking query or a watch continues.", headerReset: "true if the index of the request is not from this run of this registrar.",
		headerRegistrar: "Uuid of the registrar that answers. It changes with every start.", headerStaleness: "The same as staleness_ms.",
		headerPeers: "How many registrars are alive, and how many are known, like 2/3.", headerDegraded: "The same as degraded.",
	} {
		all[name] = &huma.Param{Description: doc, Schema: &huma.Schema{Type: huma.TypeString}}
	}
	return all
}

// listOperation describes GET /v1/actors. Its handler writes the response itself, so the schema must be declared here.
func (s *Server) listOperation(api huma.API) huma.Operation {
	op := readOperation("list-actors", "/v1/actors", "List actors", http.StatusServiceUnavailable)
	// An index is the position in the registry's changes that an earlier answer gave the client.
	op.Description = "The list has all actors, unless there is a limit. With an index, the answer waits for a change."
	// With true, Schema may return a reference. The type has a name, so it needs no hint for one.
	op.Responses = map[string]*huma.Response{"200": {
		Description: "The actors.",
		Headers:     listHeaders(),
		Content:     map[string]*huma.MediaType{web.JSON: {Schema: api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[Actors](), true, "")}},
	}}
	return op
}

// A listInput is a request for a list.
type listInput struct {
	Query
	Blocking
}

// listActors returns a page of the selected actors. If the request has the index of an earlier answer, it first waits
// until the registry has changed since that answer. The list may be long, so it is encoded while it is sent.
func (s *Server) listActors(ctx context.Context, in *listInput) (*huma.StreamResponse, error) {
	reset, err := s.wait(ctx, in.Query, in.Blocking)
	if ctx.Err() != nil {
		// The client is gone, but the metrics count this status.
		return nil, web.Problemf(statusGone, "gone", "the client did not wait")
	}
	if err != nil {
		return nil, err
	}
	v := s.currentView()
	all := s.selected(in.Query, v.Events)
	page, next, err := in.page(all)
	if err != nil {
		return nil, huma.Error422UnprocessableEntity("validation failed", &huma.ErrorDetail{Message: err.Error(), Location: "query.cursor"})
	}
	list := Actors{Head: v.headWithStaleness(v.maxStaleness(page)), Total: len(all), Next: next}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		r, w := humago.Unwrap(hctx)
		v.setHeaders(w.Header(), list.Head)
		// The index was from another registrar process, so the client must not compare it with the new one.
		if reset {
			w.Header().Set(headerReset, "true")
		}
		w.Header().Set("Content-Type", web.JSON)
		if r.Method == http.MethodHead {
			return
		}
		_ = list.write(w, page) // The client is gone if it fails.
	}}, nil
}

// maxStaleness returns the longest time since the registrar heard from the node of any of the records.
func (v view) maxStaleness(records []*discovery.Record) (age time.Duration) {
	for _, r := range records {
		age = max(age, v.sinceSeen(r.NodeLastSeen))
	}
	return age
}

// write writes l with records as its actors, one by one, so that a long list is never in memory
// as a whole.
func (l Actors) write(w http.ResponseWriter, records []*discovery.Record) error {
	l.Actors = []discovery.Record{}
	frame, err := json.Marshal(l) // The JSON ends with the empty list, into which the records go.
	if err != nil {
		return fmt.Errorf("encode list: %w", err)
	}
	out := bufio.NewWriterSize(w, 32<<10)
	_, _ = out.Write(frame[:len(frame)-len("]}")]) // Flush says if it failed.
	enc := json.NewEncoder(out)
	for i, r := range records {
		if i > 0 {
			_ = out.WriteByte(',')
		}
		if err := enc.Encode(r); err != nil {
			return fmt.Errorf("write list: %w", err)
		}
	}
	_, _ = out.WriteString("]}\n")
	return out.Flush()
}

type actorInput struct {
	UUID uuidParam `path:"uuid"`
}

// getActor returns the actor with a uuid. If the registrar may be out of date, a 404 says so, because the actor may
// exist nevertheless.
func (s *Server) getActor(_ context.Context, in *actorInput) (*headed[Actor], error) {
	id, err := in.UUID.parse()
	if err != nil {
		return nil, err
	}
	v := s.currentView()
	// Requests share a snapshot of the registry, which includes at least the events that v has counted.
	for _, r := range s.snapshots.get(v.Events).actors {
		if r.Actor.UUID == id {
			head := v.headWithStaleness(v.sinceSeen(r.NodeLastSeen))
			return answerWith(v, head, Actor{head, r}), nil
		}
	}
	because := ""
	if v.degraded != "" {
		because = ", as far as this registrar knows: " + v.degraded
	}
	h := http.Header{}
	// Staleness is the time since the actor's node was heard from. Without an actor, it is zero.
	v.setHeaders(h, v.headWithStaleness(0))
	return nil, huma.ErrorWithHeaders(web.Problemf(http.StatusNotFound, "not-found", "no actor has uuid %s%s", id, because), h)
}

// listNodes returns all known nodes. Evicted nodes are not expected to report, so they do not count toward the
// staleness of the answer.
func (s *Server) listNodes(context.Context, *struct{}) (*headed[Nodes], error) {
	v := s.currentView()
	nodes := s.cfg.Registrar.Nodes()
	age := time.Duration(0)
	for _, n := range nodes {
		if n.State != discovery.StateEvicted {
			age = max(age, v.sinceSeen(n.LastSeen))
		}
	}
	head := v.headWithStaleness(age)
	return answerWith(v, head, Nodes{head, nodes}), nil
}

// listRegistrars returns the live registrars, and marks the one that answers.
func (s *Server) listRegistrars(context.Context, *struct{}) (*headed[Registrars], error) {
	v := s.currentView()
	// Staleness is the age of data about nodes, of which this list has none. Known also counts missing registrars.
	list := Registrars{Head: v.headWithStaleness(0), Known: v.known(), Registrars: []Peer{}}
	for _, m := range v.Members {
		list.Registrars = append(list.Registrars, Peer{m, m.ID == v.ID})
	}
	// Without gossip, there is no list of members, so the registrar lists itself.
	if len(list.Registrars) == 0 {
		list.Registrars = append(list.Registrars, Peer{discovery.Member{Name: v.Name, ID: v.ID, Version: v.Version}, true})
	}
	return answerWith(v, list.Head, list), nil
}

func (s *Server) getStatus(context.Context, *struct{}) (*headed[Status], error) {
	v := s.currentView()
	return answerWith(v, v.headWithStaleness(0), s.status(v)), nil
}

// status returns the registrar's state in v, with its readiness, its warnings, and any problems with its tokens or its
// certificate.
func (s *Server) status(v view) Status {
	status := Status{
		API: apiVersion, Index: v.index.String(), Status: v.Status,
		Watchers: len(s.streamSlots), Waiters: len(s.waitSlots),
	}
	degraded, unsaved := errorOf(v.Degraded), errorOf(v.StateError)
	if s.cfg.RegistryTroubles != nil {
		degraded, unsaved = s.cfg.RegistryTroubles()
	}
	// They may have changed since v, and the texts must agree with the findings.
	status.Degraded, status.StateError = textOf(degraded), textOf(unsaved)
	notReady, tokensErr := s.notReady(), s.cfg.Tokens.Err()
	status.Ready, status.NotReady = notReady == nil, textOf(notReady)
	status.TokensError = textOf(tokensErr)
	expires, certificateErr := s.certificate()
	status.CertificateExpires, status.CertificateError = expires, textOf(certificateErr)
	// The checks also fill in the fields for the history, the voters and the clocks.
	graded := s.gradedChecks(&status)
	status.Warnings = warningsOf(graded)
	faults, warnings := findingsOf(graded)
	state := cmp.Or(degraded, notReady, errorOf(status.BusError), status.CheckMembers())
	status.Findings = slices.Concat(finding.Of(state, unsaved), faults, finding.Of(tokensErr, certificateErr), warnings)
	return status
}

// CheckMembers returns an error if the registrar sees fewer registrars than there should be.
func (s Status) CheckMembers() error {
	if alive := max(len(s.Members), 1); alive < s.Known {
		return finding.FewRegistrars.Errorf("it sees only %d of %d registrars", alive, s.Known)
	}
	return nil
}
