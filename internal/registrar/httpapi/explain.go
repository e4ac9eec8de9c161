package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
	"github.com/tandem-actors/tandem/journal"
)

// Explained says who stopped something, when and why, and what else it stopped.
type Explained struct {
	Head
	journal.Explanation
}

func (s *Server) explainOperation() huma.Operation {
	op := operation("explain", "/v1/explain/{id}", "Explain who stopped something, when and why, and what else it stopped", http.StatusNotFound, http.StatusConflict)
	op.Description = "The id is that of a job, a context, a run, a batch, an actor, a cancel or a trace. Its last eight digits are enough. If several ids match, the answer is a 409 that lists them. " +
		"The registrar keeps runs and cancels in its history, and other events for a short time: a 404 says how far back they reach."
	return op
}

type explainInput struct {
	ID string `path:"id" minLength:"6" maxLength:"36" doc:"The id, or at least six hex digits from its beginning or end."`
}

func (s *Server) explain(ctx context.Context, in *explainInput) (*headed[Explained], error) {
	v := s.view()
	within := s
	if owner := s.ownerMeant(ctx, in.ID); owner != "" {
		within = &Server{cfg: s.cfg, explainsFor: owner}
	}
	x, err := within.findExplanation(ctx, in.ID)
	if isAmbiguous(err) {
		return nil, web.Problemf(http.StatusConflict, "ambiguous", "%v", err)
	}
	if err != nil {
		return nil, web.Problemf(http.StatusNotFound, "not-found", "%v", err)
	}
	head := v.head(0)
	return answerWith(v, head, Explained{head, *x}), nil
}

// findExplanation explains id from events, the history and the nodes. The error says that id is ambiguous or unknown.
func (s *Server) findExplanation(ctx context.Context, id string) (*journal.Explanation, error) {
	x, err := s.explainID(id)
	if err == nil && x.Outcome == journal.OutcomeRunning {
		// The lack of an event does not show that something runs, because events get lost and expire.
		if doubt := s.doubtRunning(ctx, x); doubt != "" {
			_ = sleep.For(ctx, 4*journal.Interval) // The event of its end may be on its way.
			if x, err = s.explainID(id); err == nil && x.Outcome == journal.OutcomeRunning {
				x.Outcome, x.Reason = journal.RunUnknown, doubt
			}
		}
	}
	if isUnknown(err) {
		x, err = s.explainRunning(ctx, id, err)
	}
	if isUnknown(err) {
		x, err = s.explainCall(ctx, id, err)
	}
	if err != nil {
		return nil, err
	}
	s.addSilentNodes(x)
	if s.cfg.TraceURL != "" && x.Trace != (journal.TraceID{}) {
		x.TraceURL = strings.ReplaceAll(s.cfg.TraceURL, "{trace_id}", x.Trace.String())
	}
	return x, nil
}

// explainID explains id from the journal's latest events and from the history.
func (s *Server) explainID(id string) (*journal.Explanation, error) {
	events, doubt := s.eventsFor(id)
	x, err := s.explainWith(events, id)
	if isUnknown(err) && doubt != "" {
		return nil, uncertain.Errorf("%w; %s", err, doubt)
	}
	if err == nil && s.explainsFor != "" && viewer.ExplanationFor(s.explainsFor, x) == nil { // A batch may have the id, too.
		x, err = nil, &journal.UnknownError{ID: id, Oldest: s.oldestEvent()}
	}
	return s.withBatch(id, x, err)
}

// eventsFor returns the journal's latest events, and those of the history that concern id. doubt says why some may be
// missing.
func (s *Server) eventsFor(id string) (events []journal.Event, doubt string) {
	type number struct {
		node identity.UUID
		seq  uint64
	}
	has := make(map[number]bool)
	add := func(more ...journal.Event) {
		for _, e := range more {
			if n := (number{e.Node.UUID, e.Seq}); !has[n] {
				has[n], events = true, append(events, e)
			}
		}
	}
	for _, e := range s.cfg.Journal.Ring().All() {
		has[number{e.Value.Node.UUID, e.Value.Seq}], events = true, append(events, e.Value)
	}
	add(s.cfg.Journal.Cancels()...)
	if s.cfg.History != nil && journal.IsID(id) {
		stored, err := s.cfg.History.Events(id)
		doubt = uncertain.Reason(err)
		add(stored...)
	}
	if s.explainsFor != "" {
		events = withoutEarly(ownEvents(events, s.explainsFor), s.explainsFor, time.Now())
		hideForeignCancels(events, s.explainsFor)
	}
	return events, doubt
}

func isUnknown(err error) bool   { return errors.As(err, new(*journal.UnknownError)) }
func isAmbiguous(err error) bool { return errors.As(err, new(*journal.AmbiguousError)) }

// doubtRunning returns why it is unknown whether the subject of x still runs, or "" if it does.
func (s *Server) doubtRunning(ctx context.Context, x *journal.Explanation) string {
	const ended = "it no longer runs, and no event is left that says how it ended"
	var id identity.UUID
	if s.cfg.History == nil || id.UnmarshalText([]byte(x.ID)) != nil {
		return ""
	}
	switch {
	case x.Of == "context" && !x.Actor.IsZero():
		if isRunning, err := s.cfg.History.IsRunning(ctx, x.Actor.Node, id); err != nil {
			return fmt.Sprintf("its node %v does not answer, and no event says how it ended", x.Actor.Node)
		} else if !isRunning {
			return ended
		}
	// Actors without a name in the registry cannot be checked, so events count while they are complete.
	case x.Of == "actor" && s.cfg.Journal.Ring().Since(0, 1).Missed:
		if x.Actor.IsZero() || !slices.ContainsFunc(s.cfg.Registrar.List(discovery.Query{Name: x.Actor.Name}), func(r discovery.Record) bool { return r.Actor.UUID == id }) {
			return "it is not registered, and no event is left that says whether it has ended"
		}
	}
	return ""
}

// explainWith is like [journal.Explain], but also consults the run index and the registry. The events of a run or
// an actor may be dropped while it lives, and a node that dies sends none.
func (s *Server) explainWith(events []journal.Event, id string) (*journal.Explanation, error) {
	x, err := journal.Explain(events, id)
	isJob := err == nil && x.Of == "context" && x.Job != identity.UUID{}
	unknown, hasNoEvent := errors.AsType[*journal.UnknownError](err)
	if hasNoEvent { // Only the ring is complete since its first event, so report that time, not that of an older cancel.
		unknown.Oldest = s.oldestEvent()
	}
	isOpen := err == nil && (x.Outcome == journal.OutcomeRunning || x.Outcome == journal.RunQueued)
	// A run whose own events are gone may still be named by others, and then looks like an actor or a request.
	if hasNoEvent && journal.IsID(id) || isOpen && (x.Of == "run" || isJob || x.Of == "actor" && x.Actor.IsZero()) {
		switch found := s.findRuns(journal.RunQuery{ID: id, By: s.explainsFor, Limit: 2, Waits: true}); {
		case len(found.Runs) == 1:
			return found.Runs[0].Explain(), nil
		case hasNoEvent && len(found.Runs) > 1:
			return nil, &journal.AmbiguousError{ID: id, Matches: []string{"run " + found.Runs[0].ID.String(), "run " + found.Runs[1].ID.String()}}
		case hasNoEvent:
			return nil, fmt.Errorf("%w%s", err, reach(found))
		}
	}
	if isJob { // The ID may instead be that of an actor that opened this context.
		for _, r := range s.cfg.Registrar.List(discovery.Query{Name: x.Opener.Name}) {
			events = append(events, journal.Event{Kind: journal.ActorRegistered, Time: time.Now(), Actor: r.Actor})
		}
		return journal.Explain(events, id)
	}
	return x, err
}

// oldestEvent returns the time of the first event in the journal's ring, or zero.
func (s *Server) oldestEvent() time.Time {
	if all := s.cfg.Journal.Ring().All(); len(all) > 0 {
		return all[0].Value.Time
	}
	return time.Time{}
}

// Explain reports who stopped the work with the given ID, which may be a prefix or suffix. The error is a
// [*StatusError] with status 404 if the ID is unknown, and 409 if it is ambiguous.
func (c *Client) Explain(ctx context.Context, id string) (Explained, error) {
	return get[Explained](ctx, c, "v1/explain/"+url.PathEscape(id), nil)
}
