package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// Explained says who stopped something, when and why, and what else it stopped.
type Explained struct {
	Head
	journal.Explanation
}

func (s *Server) explainOperation() huma.Operation {
	op := operation("explain", "/v1/explain/{id}", "Explain who stopped something, when and why, and what else it stopped", http.StatusNotFound, http.StatusConflict)
	op.Description = "The id is that of a context, a run, an actor, a cancel or a trace. Its last eight digits are enough. If several ids match, the answer is a 409 that lists them. " +
		"The registrar keeps events for a limited time: a 404 says how far back they reach."
	return op
}

type explainInput struct {
	ID string `path:"id" minLength:"6" maxLength:"36" doc:"The id, or at least six hex digits from its beginning or end."`
}

func (s *Server) explain(_ context.Context, in *explainInput) (*headed[Explained], error) {
	v := s.view()
	all := s.cfg.Journal.Ring().All()
	events := make([]journal.Event, len(all))
	type number struct {
		node identity.UUID
		seq  uint64
	}
	kept := make(map[number]bool, len(all))
	for i := range all {
		events[i] = all[i].Value
		kept[number{events[i].Node.UUID, events[i].Seq}] = true
	}
	for _, e := range s.cfg.Journal.Cancels() { // The ring may have dropped these events.
		if !kept[number{e.Node.UUID, e.Seq}] {
			events = append(events, e)
		}
	}
	x, err := s.explainWith(events, in.ID)
	if _, several := errors.AsType[*journal.AmbiguousError](err); several {
		return nil, web.Problemf(http.StatusConflict, "ambiguous", "%v", err)
	}
	// Only the ring is complete since its first event, so report that time, not that of an older cancel.
	if unknown, ok := errors.AsType[*journal.UnknownError](err); ok {
		unknown.Oldest = time.Time{}
		if len(all) > 0 {
			unknown.Oldest = all[0].Value.Time
		}
	}
	if err != nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "%v", err)
	}
	if s.cfg.TraceURL != "" && x.Trace != (journal.TraceID{}) {
		x.TraceURL = strings.ReplaceAll(s.cfg.TraceURL, "{trace_id}", x.Trace.String())
	}
	head := v.head(0)
	return answerWith(v, head, Explained{head, *x}), nil
}

// explainWith is like [journal.Explain], but also consults the run index and the registry. The events of a run or
// an actor may be dropped while it lives, and a node that dies sends none.
func (s *Server) explainWith(events []journal.Event, id string) (*journal.Explanation, error) {
	x, err := journal.Explain(events, id)
	isRequest := err == nil && x.Of == "context" && !strings.Contains(x.ID, strings.ToLower(id))
	isUnknown := errors.As(err, new(*journal.UnknownError)) && journal.IsID(id)
	if isUnknown || err == nil && (x.Of == "run" || isRequest) && x.Outcome == journal.OutcomeRunning {
		if found := s.findRuns(journal.RunQuery{ID: id, Limit: 2}).Runs; len(found) == 1 {
			return found[0].Explain(), nil
		}
	}
	if isRequest { // The ID may instead be that of an actor that opened this context.
		for _, r := range s.cfg.Registrar.List(discovery.Query{Name: x.Opener.Name}) {
			events = append(events, journal.Event{Kind: journal.ActorRegistered, Time: time.Now(), Actor: r.Actor})
		}
		return journal.Explain(events, id)
	}
	return x, err
}

// Explain reports who stopped the work with the given ID, which may be a prefix or suffix. The error is a
// [*StatusError] with status 404 if the ID is unknown, and 409 if it is ambiguous.
func (c *Client) Explain(ctx context.Context, id string) (Explained, error) {
	return get[Explained](ctx, c, "v1/explain/"+url.PathEscape(id), nil)
}
