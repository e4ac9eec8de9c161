package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

const pathEvents = "/v1/events"

// A Journal has the events of all nodes. [*journal.Collector] implements it.
type Journal interface {
	Ring() *journal.Ring[journal.Event]
	Missed() uint64
	Cancels() []journal.Event
	Running(ctx context.Context, node identity.UUID) (journal.Load, error)
}

// emptyJournal is the Journal of a server that has none.
type emptyJournal struct{ ring *journal.Ring[journal.Event] }

func (n emptyJournal) Ring() *journal.Ring[journal.Event] { return n.ring }
func (emptyJournal) Missed() uint64                       { return 0 }
func (emptyJournal) Cancels() []journal.Event             { return nil }
func (emptyJournal) Running(context.Context, identity.UUID) (load journal.Load, err error) {
	return load, nil
}

// An EventQuery selects events of the journal.
type EventQuery struct {
	Kinds   []string `query:"kind" maxItems:"32" doc:"Only events of these kinds, with commas between them."`
	Actor   string   `query:"actor" maxLength:"255" doc:"Only events with the actor of this name or uuid, as the one concerned, its peer or the canceller."`
	Node    string   `query:"node" maxLength:"255" doc:"Only events on the node with this name or uuid."`
	Context string   `query:"context" maxLength:"36" doc:"Only events of the context with this uuid."`
	Wave    string   `query:"wave" maxLength:"36" doc:"Only events of the cancel with this id."`
	Trace   string   `query:"trace" maxLength:"32" doc:"Only events of the trace with this id."`
}

// A Happening is an event of a node with its index. In a stream, kind may also be reset,
// snapshot_end, heartbeat or end, as in a watch.
type Happening struct {
	Index string `json:"index" doc:"Give this as from to continue after this event."`
	journal.Event
}

// Happenings is a list of events, in the order in which they became known.
type Happenings struct {
	Head
	Oldest time.Time   `json:"oldest,omitzero" doc:"Time of the oldest event that the registrar still has. It is absent if there is none."`
	Missed uint64      `json:"missed" doc:"How many events are missing, because nodes had too many at once or a message was lost. Nodes leave out routine events first."`
	More   int         `json:"more,omitempty" doc:"How many older events the limit left out."`
	Events []Happening `json:"events"`
}

type eventsInput struct {
	EventQuery
	Limit  int        `query:"limit" minimum:"0" maximum:"100000" default:"1000" doc:"Maximum number of events, the newest. 0 is no limit. A stream begins with these events."`
	From   indexParam `query:"from" doc:"Only events after this index. If the registrar no longer has all of them, a stream begins with a reset."`
	LastID string     `header:"Last-Event-ID" maxLength:"64" doc:"The same as from, which takes precedence. Browsers send it when they reconnect."`
	Accept string     `header:"Accept" hidden:"true"`
}

// eventsOperation describes GET /v1/events for OpenAPI. The response is a list, or a stream of single events.
func (s *Server) eventsOperation(api huma.API) huma.Operation {
	op := readOperation("list-events", pathEvents, "List cancels, ends, losses and other events", http.StatusServiceUnavailable)
	op.Description = "With Accept: text/event-stream or application/x-ndjson, the answer is a stream, which begins with the list and continues with new events. " +
		"When many contexts end well, only some of them are in the list, so do not count them here."
	schema := func(t reflect.Type) *huma.MediaType {
		// true allows a reference to a shared schema. The type has a name, so it needs no hint for one.
		return &huma.MediaType{Schema: api.OpenAPI().Components.Schemas.Schema(t, true, "")}
	}
	one := schema(reflect.TypeFor[Happening]())
	op.Responses = map[string]*huma.Response{"200": {
		Description: "The events.",
		Headers:     listHeaders(),
		Content:     map[string]*huma.MediaType{web.JSON: schema(reflect.TypeFor[Happenings]()), web.SSE: one, web.Lines: one},
	}}
	return op
}

// events returns the selected events of nodes as a JSON list, or as a stream if the client accepts one. In a stream,
// control messages such as heartbeats take the form of events, so that clients decode only one type.
func (s *Server) events(ctx context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	if web.StreamOf(in.Accept) == "" {
		v := s.currentView()
		list := s.happenings(v, in, viewer.Of(ctx))
		return &huma.StreamResponse{Body: func(hctx huma.Context) {
			r, w := humago.Unwrap(hctx)
			v.setHeaders(w.Header(), list.Head)
			w.Header().Set("Content-Type", web.JSON)
			if r.Method != http.MethodHead {
				_ = json.NewEncoder(w).Encode(list) // The client is gone if it fails.
			}
		}}, nil
	}
	return s.streamed(in.Accept, func(ctx context.Context, out *stream) error {
		out.control = func(e Event) any {
			return Happening{e.Index, journal.Event{Kind: journal.Kind(e.Type), Time: e.Time, Reason: e.Reason}}
		}
		return s.sendEvents(ctx, in, out)
	})
}

// sendEvents streams the past events that the request selects, and then new ones as they happen. The request's limit
// applies only to the past events.
func (s *Server) sendEvents(ctx context.Context, in *eventsInput, out *stream) error {
	ring := s.cfg.Journal.Ring()
	send := func(events []journal.Entry[journal.Event]) error {
		for i := range events {
			// Add the index at which a client can resume after this event.
			h := s.happening(&events[i], viewer.Of(ctx))
			if err := out.Send(string(h.Kind), h.Index, h); err != nil {
				return err
			}
		}
		return out.Flush()
	}
	source := feedSource[journal.Event]{
		// The epoch identifies this process in an index, because each numbers its events anew.
		ring: ring, epoch: s.journalEpoch,
		sendState: func(at uint64) error {
			// The past events are those from the start (0) up to the number at.
			events, _ := in.selected(ring.All(), 0, at)
			if err := send(events); err != nil {
				return err
			}
			return errors.Join(out.sendControl(Event{Type: TypeSnapshotEnd, Index: index{s.journalEpoch, at}.String()}), out.Flush())
		},
		sendEvents: func(batch []journal.Entry[journal.Event]) error {
			// This copy of the request has the filters, but no limit.
			events, _ := (&eventsInput{EventQuery: in.EventQuery}).selected(batch, 0, batch[len(batch)-1].N)
			return send(events)
		},
	}
	// A client resumes with the parameter from, or a browser with the header Last-Event-ID.
	return source.send(ctx, s, out, cmp.Or(string(in.From), in.LastID))
}

func (s *Server) happening(e *journal.Entry[journal.Event], reader viewer.Viewer) Happening {
	return Happening{index{s.journalEpoch, e.N}.String(), viewer.Show(reader, e.Value)}
}

// isControlKind reports whether kind is reserved for the stream's own messages. A node's event of that kind is
// dropped.
func isControlKind(kind journal.Kind) bool {
	return slices.Contains([]string{TypeReset, TypeSnapshotEnd, TypeHeartbeat, TypeEnd}, string(kind))
}

// selected returns the events with numbers in (from, to] that match the request. If they exceed its limit, it returns
// the newest, and more counts the others. Events that a client could mistake for control messages of the stream are
// dropped.
func (in *eventsInput) selected(events []journal.Entry[journal.Event], from, to uint64) (selected []journal.Entry[journal.Event], more int) {
	f := journal.Filter(in.EventQuery)
	for i := range events {
		e := &events[i]
		isInRange := from < e.N && e.N <= to
		if isInRange && !isControlKind(e.Value.Kind) && f.Selects(&e.Value) {
			selected = append(selected, *e)
		}
	}
	if more = len(selected) - in.Limit; in.Limit > 0 && more > 0 {
		return selected[more:], more
	}
	return selected, 0
}

// happenings returns the selected events, with the index from which a client can continue. An index from another
// registrar process is ignored, because each process numbers its events anew.
func (s *Server) happenings(v view, in *eventsInput, reader viewer.Viewer) Happenings {
	all := s.cfg.Journal.Ring().All()
	// Staleness is the time since the listed nodes were heard from. Answers about events leave it at zero.
	head := v.headWithStaleness(0)
	// The head has an index of the registry's events. The journal numbers its own, and 0 is before the first.
	head.Index = index{s.journalEpoch, 0}.String()
	// Missed counts the events that nodes left out under load, or that were lost on the way.
	list := Happenings{Head: head, Missed: s.cfg.Journal.Missed(), Events: []Happening{}}
	if len(all) == 0 {
		return list
	}
	last := all[len(all)-1].N
	list.Index, list.Oldest = index{s.journalEpoch, last}.String(), all[0].Value.Time
	from := uint64(0)
	if i := parseIndex(string(in.From)); i.epoch == s.journalEpoch {
		from = i.n
	}
	var selected []journal.Entry[journal.Event]
	selected, list.More = in.selected(all, from, last)
	for i := range selected {
		list.Events = append(list.Events, s.happening(&selected[i], reader))
	}
	return list
}
