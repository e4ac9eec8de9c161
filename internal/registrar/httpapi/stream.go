package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

const (
	pathWatch = "/v1/watch"

	// idleTimeout is how long a client waits for the next message before it gives up: three
	// heartbeats.
	idleTimeout = 45 * time.Second
)

// Types of events that are not the registry's own.
const (
	// TypeSnapshot is a node or actor that exists when the stream begins.
	TypeSnapshot = "snapshot"
	// TypeSnapshotEnd follows the last event of a snapshot.
	TypeSnapshotEnd = "snapshot_end"
	// TypeReset tells the reader to forget everything, because it missed events; Reason says why.
	// A snapshot follows.
	TypeReset = string(discovery.EventReset)
	// TypeHeartbeat says that nothing happened. Only ndjson has it; SSE has a comment.
	TypeHeartbeat = "heartbeat"
	// TypeEnd says that the registrar stops. A stream without it at the end was cut off.
	TypeEnd = "end"
)

// An Event is one message of a watch stream.
type Event struct {
	Type      string            `json:"type" doc:"What happened: snapshot, snapshot_end, reset, heartbeat, end, or a change such as actor_registered, actor_canceled, node_up, node_evicted."`
	Index     string            `json:"index,omitempty" doc:"Give this as from to continue after this event. It is absent within a snapshot, which cannot be continued."`
	Time      time.Time         `json:"time"`
	Node      *identity.NodeID  `json:"node,omitempty"`
	Actor     *identity.ActorID `json:"actor,omitempty"`
	State     discovery.State   `json:"state,omitempty" doc:"In a snapshot, the state of the node or actor: up or suspect."`
	Reason    string            `json:"reason,omitempty"`
	Canceller string            `json:"canceller,omitempty" doc:"Who canceled the actor."`
}

// A watchInput is a request for a stream.
type watchInput struct {
	Name   string     `query:"name" maxLength:"255" doc:"Only actors with this name, and no nodes."`
	Node   string     `query:"node" maxLength:"255" doc:"Only the node with this name or uuid, and its actors."`
	From   indexParam `query:"from" doc:"Continue after this index, without a snapshot. If the registrar no longer has the events after it, the stream begins with a reset."`
	LastID string     `header:"Last-Event-ID" maxLength:"64" doc:"The same as from, which takes precedence. Browsers send it when they reconnect."`
	Accept string     `header:"Accept" hidden:"true"`
}

// watchOperation describes GET /v1/watch for OpenAPI.
func (s *Server) watchOperation(api huma.API) huma.Operation {
	op := readOperation("watch", pathWatch, "Watch changes", http.StatusServiceUnavailable)
	op.Description = "The answer is a stream, which begins with a snapshot. With Accept: application/x-ndjson, each line is an event. Otherwise the stream has server-sent events."
	// true allows a reference to a shared schema. The type has a name, so it needs no hint for one.
	schema := api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[Event](), true, "")
	op.Responses = map[string]*huma.Response{"200": {
		Description: "Events, until the client or the registrar ends the stream.",
		Content:     map[string]*huma.MediaType{web.SSE: {Schema: schema}, web.Lines: {Schema: schema}},
	}}
	return op
}

func (s *Server) watch(_ context.Context, in *watchInput) (*huma.StreamResponse, error) {
	return s.streamed(in.Accept, func(ctx context.Context, out *stream) error {
		return s.follow(ctx, Query{Name: in.Name, Node: in.Node}, cmp.Or(string(in.From), in.LastID), out)
	})
}

// admit reserves a stream slot until release is called. ok is false if all slots are taken.
func (s *Server) admit() (release func(), ok bool) {
	select {
	case s.streamSlots <- struct{}{}:
		return func() { <-s.streamSlots }, true
	default:
		return nil, false
	}
}

// streamed answers with the stream that send writes, unless there are too many streams. The Accept header chooses
// between JSON lines and server-sent events. A HEAD request gets only the headers.
func (s *Server) streamed(accept string, send func(ctx context.Context, out *stream) error) (*huma.StreamResponse, error) {
	release, ok := s.admit()
	if !ok {
		return nil, tooMany("streams", cap(s.streamSlots))
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		defer release()
		r, w := humago.Unwrap(hctx)
		out := newStream(w, web.StreamOf(accept) == web.Lines)
		if r.Method != http.MethodHead {
			_ = send(r.Context(), out) // If it fails, the client is gone.
		}
	}}, nil
}

// follow streams the nodes and actors that q selects, and then their changes. from is the position at which the
// client's last stream ended. If it is from this registrar process, which the epoch identifies, and all later events
// are still in memory, the stream resumes there instead.
func (s *Server) follow(ctx context.Context, q Query, from string, out *stream) error {
	source := feedSource[discovery.Event]{
		ring: s.feed.Ring, epoch: s.feed.epoch,
		sendState: func(at uint64) error { return s.sendSnapshot(q, at, out) },
		sendEvents: func(events []journal.Entry[discovery.Event]) error {
			return s.sendChanges(events, q, viewer.Of(ctx), out)
		},
	}
	return source.send(ctx, s, out, from)
}

// sendChanges writes the registry's events that q selects, each with the index at which a client can resume after it.
// The epoch in an index identifies this process, because each numbers its events anew.
func (s *Server) sendChanges(events []journal.Entry[discovery.Event], q Query, reader viewer.Viewer, out *stream) error {
	for _, entry := range events {
		e := entry.Value
		if !q.concerns(e.Node, e.Actor) {
			continue
		}
		// An actor that fails is canceled with its error. The canceller has the form NAME@NODE.
		asker, _, _ := strings.Cut(e.Canceller, "@")
		if e.Canceller != "" && !reader.ReadsAll() && !reader.Is(asker) {
			e.Reason = ""
		}
		err := out.send(Event{
			Type: string(e.Type), Index: index{s.feed.epoch, e.Index}.String(), Time: e.Time,
			Node: &e.Node, Actor: e.Actor, Reason: e.Reason, Canceller: e.Canceller,
		})
		if err != nil {
			return err
		}
	}
	return out.Flush()
}

// sendSnapshot writes the current nodes and actors, as of event n or later. It leaves out those that were evicted from
// the cluster. It includes those that merely do not answer, since actors are not announced again when their node
// recovers.
func (s *Server) sendSnapshot(q Query, n uint64, out *stream) error {
	now := time.Now().UTC()
	// A cached snapshot is reused only if the registrar's count of events has not changed.
	shot := s.snapshots.get(s.cfg.Registrar.Status().Events)
	for _, n := range shot.nodes {
		if n.State != discovery.StateEvicted && q.concerns(n.Node, nil) {
			e := Event{Type: TypeSnapshot, Time: now, Node: &n.Node, State: n.State}
			if err := out.send(e); err != nil {
				return err
			}
		}
	}
	for _, a := range shot.actors {
		if a.State != discovery.StateEvicted && q.concerns(a.Actor.Node, &a.Actor) {
			e := Event{Type: TypeSnapshot, Time: now, Node: &a.Actor.Node, Actor: &a.Actor, State: a.State}
			if err := out.send(e); err != nil {
				return err
			}
		}
	}
	// Only the end has an index, because a client cannot resume within a snapshot. The epoch identifies this process,
	// because each numbers its events anew.
	end := Event{Type: TypeSnapshotEnd, Index: index{s.feed.epoch, n}.String(), Time: now}
	return errors.Join(out.send(end), out.Flush())
}

// A stream writes events.
type stream struct {
	*web.Stream
	// control converts a control event, such as a heartbeat, to the stream's message type.
	control func(Event) any
}

func newStream(w http.ResponseWriter, lines bool) *stream {
	return &stream{web.NewStream(w, lines), func(e Event) any { return e }}
}

// send writes one event. It may wait in a buffer until Flush.
func (o *stream) send(e Event) error { return o.Send(e.Type, e.Index, e) }

// sendControl writes an event about the stream itself, such as a reset.
func (o *stream) sendControl(e Event) error {
	e.Time = time.Now().UTC()
	return o.Send(e.Type, e.Index, o.control(e))
}

// sendHeartbeat sends a heartbeat, which also tells the reader that it can resume after the index at. Server-sent
// events carry it as a comment. JSON lines have no comments, so there it is an event.
func (o *stream) sendHeartbeat(at string) error {
	if o.Lines() {
		return errors.Join(o.sendControl(Event{Type: TypeHeartbeat, Index: at}), o.Flush())
	}
	return o.Comment(TypeHeartbeat, at)
}

// end tells the reader that the stream ends because the registrar is stopping.
func (o *stream) end() error {
	return errors.Join(o.sendControl(Event{Type: TypeEnd, Reason: "the registrar is stopping"}), o.Flush())
}
