package lookup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A Journal has the latest events of all nodes.
type Journal interface {
	Ring() *journal.Ring[journal.Event]
	// Cancels returns the events of recent cancels, which outlast those in the ring.
	Cancels() []journal.Event
}

// An EventHistory has the events and batches that a registrar keeps for longer than its journal.
type EventHistory interface {
	Events(id string) (events []journal.Event, incomplete error)
	batches.Store
	IsRunning(ctx context.Context, on identity.NodeID, id identity.UUID) (bool, error)
}

// An Explainer finds out who stopped something, from all that a registrar knows.
type Explainer struct {
	Journal Journal
	// History may be nil.
	History EventHistory
	// Runs returns the runs that a query selects.
	Runs func(journal.RunQuery) journal.RunList
	// Stored is like Runs, but asks no nodes. It may be nil.
	Stored func(journal.RunQuery) journal.RunList
	// Record returns the stored record of a run, or nil. It may be nil.
	Record func(identity.UUID) (*journal.RunRecord, error)
	// Actors returns the registered actors that a query selects.
	Actors func(discovery.Query) []discovery.Record
	// Locate asks the nodes for the running work with an id. If nil, nodes are not asked.
	Locate func(ctx context.Context, id string) (journal.Located, error)
	// TraceURL is the URL of a trace, with {trace_id} in place of its id. It may be empty.
	TraceURL string
}

// Explain explains id to a client with the given rights. If the client sees only one owner's work, all other ids are
// unknown, and the explanation omits what a cancel by somebody else has stopped elsewhere.
func (e *Explainer) Explain(ctx context.Context, id string, rights Rights) (*journal.Explanation, error) {
	x, err := e.ExplainAmong(ctx, id, rights.Sees)
	if err != nil {
		return nil, err
	}
	if rights.Sees == "" {
		rights.Viewer.KeepOwnReasons(x, id, func(id, owner string) (*journal.Explanation, error) { return e.ExplainAmong(ctx, id, owner) })
		return x, nil
	}
	if x = viewer.ExplanationFor(rights.Sees, x); x == nil {
		return nil, &journal.UnknownError{ID: id, Oldest: e.oldestEvent()}
	}
	return x, nil
}

// ExplainAmong explains id to a client who may observe the cluster. It searches the work of owner, or all work if owner
// is empty. The cheapest sources come first: events and stored runs, then the nodes, and last the failed calls.
//
// The error wraps a [*journal.UnknownError] or a [*journal.AmbiguousError].
func (e *Explainer) ExplainAmong(ctx context.Context, id, owner string) (*journal.Explanation, error) {
	s := search{e, owner}
	x, err := s.explainConfirmed(ctx, id)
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
	if e.TraceURL != "" && x.Trace != (journal.TraceID{}) {
		x.TraceURL = strings.ReplaceAll(e.TraceURL, "{trace_id}", x.Trace.String())
	}
	return x, nil
}

// A search explains ids within the work of one owner, or within all work if owner is empty. It leaves out the work of
// others from the start, so that no answer depends on it.
type search struct {
	*Explainer
	owner string
}

// list is a [runs.Lister] that never fails.
func (s search) list(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
	return s.Runs(q), nil
}

// explainConfirmed explains id from events and stored runs, but calls work running only if that can be confirmed. The
// lack of a final event proves nothing, because events get lost and expire.
func (s search) explainConfirmed(ctx context.Context, id string) (*journal.Explanation, error) {
	x, err := s.explainStored(id)
	if err != nil || x.Outcome != journal.OutcomeRunning {
		return x, err
	}
	unconfirmed := s.confirmRunning(ctx, x)
	if unconfirmed == nil {
		return x, nil
	}
	_ = sleep.For(ctx, 4*journal.Interval) // The final event may be on its way.
	if x, err = s.explainStored(id); err == nil && x.Outcome == journal.OutcomeRunning {
		x.Outcome, x.Reason = journal.RunUnknown, unconfirmed.Error()
	}
	return x, err
}

// explainStored explains id from the journal's latest events and from the history.
func (s search) explainStored(id string) (*journal.Explanation, error) {
	events, incomplete := s.eventsFor(id)
	x, err := s.explainWith(events, id)
	if isUnknown(err) && incomplete != nil {
		return nil, uncertain.Errorf("%w; %w", err, incomplete)
	}
	if err == nil {
		s.correctBystander(x, events)
		if incomplete == nil { // Otherwise another read of the store would only delay the answer.
			x = s.withRecord(x)
			s.addCancelIDs(x)
		}
		s.countActors(x, events)
	}
	if err == nil && s.owner != "" && viewer.ExplanationFor(s.owner, x) == nil { // A batch may have the id, too.
		x, err = nil, &journal.UnknownError{ID: id, Oldest: s.oldestEvent()}
	}
	return s.withBatch(id, x, err)
}

// addCancelIDs takes the ids of the cancel and its trace from the record, if x explains a run that was canceled in the
// queue. No event records such an end. For a run that has ended on a node, the ids come with the node's events.
func (s search) addCancelIDs(x *journal.Explanation) {
	lacksCancel := x.Of == runs.KindRun && x.Outcome == journal.RunCanceled && x.Wave == identity.UUID{}
	var id identity.UUID
	if !lacksCancel || s.Record == nil || id.UnmarshalText([]byte(x.ID)) != nil {
		return
	}
	record, _ := s.Record(id) // Without it, x still says who canceled the run, and why.
	var d queue.CancelDetails
	if record == nil || record.Run.Node != (identity.NodeID{}) || json.Unmarshal(record.Details, &d) != nil {
		return
	}
	x.Wave = d.Wave
	if span := d.Span.SpanContext(); span.IsSampled() {
		x.Trace = journal.TraceID(span.TraceID())
	}
}

// eventsFor returns the journal's latest events, and those of the history that concern id. incomplete says why some may be
// missing.
func (s search) eventsFor(id string) (events []journal.Event, incomplete error) {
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
	for _, e := range s.Journal.Ring().All() {
		has[number{e.Value.Node.UUID, e.Value.Seq}], events = true, append(events, e.Value)
	}
	add(s.Journal.Cancels()...)
	if s.History != nil && journal.IsID(id) {
		var stored []journal.Event
		stored, incomplete = s.History.Events(id)
		add(stored...)
	}
	if s.owner != "" {
		events = withoutEarly(ownEvents(events, s.owner), s.owner, time.Now())
		hideForeignCancels(events, s.owner)
	}
	return withoutInternal(events, id), incomplete
}

// confirmRunning returns an error that says why the subject of x may no longer run, or nil if nothing suggests that.
func (s search) confirmRunning(ctx context.Context, x *journal.Explanation) error {
	const ended = "it no longer runs, and no event is left that says how it ended"
	var id identity.UUID
	if id.UnmarshalText([]byte(x.ID)) != nil {
		return nil
	}
	switch {
	case x.Of == "actor" && actorname.IsEntity(x.Actor.Name): // Its end may have no event, with or without a history.
		return s.confirmActor(ctx, x, id)
	case s.History == nil:
		return nil
	case x.Of == "context" && !x.Actor.IsZero():
		if isRunning, err := s.History.IsRunning(ctx, x.Actor.Node, id); err != nil {
			return uncertain.Errorf("its node %v does not answer, and no event says how it ended", x.Actor.Node)
		} else if !isRunning {
			return uncertain.Because(ended)
		}
	case x.Of == "actor":
		return s.confirmActor(ctx, x, id)
	}
	return nil
}

// oldestEvent returns the time of the first event in the journal's ring, or zero.
func (e *Explainer) oldestEvent() time.Time {
	if all := e.Journal.Ring().All(); len(all) > 0 {
		return all[0].Value.Time
	}
	return time.Time{}
}

// explainWith explains id from events, and falls back on the stored runs and the registry. Events alone are not enough:
// those of a run or an actor may be dropped while it lives, and a node that dies sends none.
func (s search) explainWith(events []journal.Event, id string) (*journal.Explanation, error) {
	x, err := journal.Explain(events, id)
	if unknown, ok := errors.AsType[*journal.UnknownError](err); ok {
		unknown.Oldest = s.oldestEvent() // Older cancels may be known, but only the ring is complete.
		return s.explainRun(id, err)
	}
	if err != nil {
		return x, err
	}
	if mayBeOpenRun(x) {
		if found := s.runsWithID(id).Runs; len(found) == 1 {
			return found[0].Explain(), nil
		}
	}
	if !isJob(x) {
		return x, nil
	}
	// The id may instead be that of an actor that opened this context.
	for _, r := range s.Actors(discovery.Query{Name: x.Opener.Name}) {
		events = append(events, journal.Event{Kind: journal.ActorRegistered, Time: time.Now(), Actor: r.Actor})
	}
	return journal.Explain(events, id)
}

// isJob reports whether x is about a context that was found by the id of its opener.
func isJob(x *journal.Explanation) bool { return x.Of == runs.KindContext && x.Job != identity.UUID{} }

// mayBeOpenRun reports whether x may be about a run whose end no event shows. A run whose own events are gone may still
// be named by other events, and then looks like a job or a nameless actor.
func mayBeOpenRun(x *journal.Explanation) bool {
	if x.Outcome != journal.OutcomeRunning && x.Outcome != journal.RunQueued {
		return false
	}
	if x.Of == runs.KindActor {
		return x.Actor.IsZero()
	}
	return x.Of == runs.KindRun || isJob(x)
}

// runsWithID returns up to two runs, which is enough to tell whether id is ambiguous.
func (s search) runsWithID(id string) journal.RunList {
	return s.Runs(journal.RunQuery{ID: id, By: s.owner, Limit: 2, Waits: true})
}

// explainRun explains a run from its record. unknown is the error if no run has the id.
func (s search) explainRun(id string, unknown error) (*journal.Explanation, error) {
	if !journal.IsID(id) {
		return nil, unknown
	}
	found := s.runsWithID(id)
	switch len(found.Runs) {
	case 0:
		return nil, fmt.Errorf("%w%s", unknown, coverage(found))
	case 1:
		return found.Runs[0].Explain(), nil
	}
	return nil, &journal.AmbiguousError{ID: id, Matches: []string{"run " + found.Runs[0].ID.String(), "run " + found.Runs[1].ID.String()}}
}

// coverage says how much a list without runs proves, as the end of a sentence.
func coverage(l journal.RunList) (text string) {
	if !l.Oldest.IsZero() {
		text = "; the history of runs and cancels reaches back to " + l.Oldest.Format(time.RFC3339)
	}
	if l.Doubt != "" {
		text += "; something may be missing: " + l.Doubt
	}
	return text
}

// explainCall explains a failed call from its record, which outlasts its events. unknown is the error if id is not that of one.
func (s search) explainCall(ctx context.Context, id string, unknown error) (*journal.Explanation, error) {
	call, err := runs.FindCall(ctx, s.list, id, s.owner)
	switch {
	case isAmbiguous(err):
		return nil, err
	case err != nil:
		return nil, unknown
	}
	x := call.Explain()
	x.Of, x.Job = runs.KindContext, call.ID
	return x, nil
}
