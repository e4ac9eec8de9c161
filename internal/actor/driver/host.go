package driver

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/joboutput"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/transport"
)

// A Config is the part of a node's configuration that concerns contexts and links. The fields
// have the same meaning as in package cluster, and their defaults are filled in.
type Config struct {
	CancelGrace, OpenTimeout, Heartbeat, LinkTimeout, ResumeGrace, MaxSpan time.Duration

	Refusal        time.Duration // How long a peer may have no subscription; zero: an eighth of LinkTimeout.
	Buffer         actorcontext.Buffer
	MaxTasks       int
	MaxMessage     int    // The size of the largest argument, result or value of a stream.
	Isolated       bool   // The process runs a single actor, so isolated endpoints may run.
	RunOwner       string // The Owner of package cluster.
	Types          *fault.Types
	Logger         *slog.Logger
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider
}

// A Host is what all sides on a node have in common.
type Host struct {
	ID         identity.ActorID // The identity used by code that runs outside of any actor.
	Cfg        Config
	Born       time.Time       // When the node was made.
	Owner      any             // The *cluster.Node, to which decoded portals are bound.
	Port       *transport.Port // Sends frames to other nodes.
	Here       link            // The node's link with itself.
	Observer   *observe.Observer
	Abandoned  shutdown.Abandoned // The goroutines that ignored their cancel.
	Count      counters
	localCalls localCalls      // The running calls that have no sides.
	values     atomic.Uint64   // Numbers the values that are sent in chunks.
	Closing    context.Context // Done when the closing node has sent its last messages.
	Hard       context.Context // Done when Abort of package cluster ends all grace periods.
	EndLimits  shutdown.Limits // How long things may take to end on this node.
}

// counters are what a node counts; see Stats of package cluster.
type counters struct {
	Tasks                                                              atomic.Int64
	Late, Malformed, Discarded, Lagged, Overruns, LostLinks, Abandoned atomic.Uint64

	Sending        atomic.Int64 // The pairs of sender and target that have pending messages.
	FailedMessages atomic.Uint64
}

// A link leads to the node of the other side. It keeps this side in its table until Remove.
type link interface {
	IsLocal() bool             // Reports whether that node is this one.
	Enter(parent, child *Side) // Adds the sides of an expanded LocalCall.
	Remove(s *Side)
	// SendControl sends a control message. It never blocks.
	SendControl(msg *actorcontext.Message)
	// SendControlWait may wait for room. For accepted, see [transport.Port.OfferThen].
	SendControlWait(msg *actorcontext.Message, accepted func())
}

// An owner is an actor, as its tasks see it.
type owner interface {
	Self() *identity.ActorID // Returns the actor's ID, which the caller must not modify.
	IsService() bool         // Reports whether the actor belongs to the node itself.
	// IsEnding reports whether Begin may soon fail. [Host.ExpandAll] is called before it does.
	IsEnding() bool
	Begin(s *Side) bool    // Adds a task, or returns false if the actor is canceled.
	Finish(s *Side)        // Removes a task that has ended or was abandoned.
	Raise(d time.Duration) // Allows the actor's tasks at least d to end.
	// TaskFailed is called before Finish if a task that was canceled with cause has returned err, or was abandoned.
	TaskFailed(err, cause error)
	// AsDrained returns the error of an endpoint, or the cancel of a drain if it only answers that.
	AsDrained(err error) error
}

// Marshal encodes an error that the actor me returns or relays. If the result does not fit into a frame, it leaves out
// the job's output. If that is not enough, it encodes a [*fault.TooLarge] instead.
func (h *Host) Marshal(err error, me identity.ActorID) []byte {
	box := h.Cfg.Types.Marshal(err, me)
	if printed, ok := err.(joboutput.Error); ok && len(box) > h.maxPayload() { //nolint:errorlint // It is never wrapped.
		box = h.Cfg.Types.Marshal(printed.Err, me)
	}
	if limit := h.maxPayload(); len(box) > limit {
		box = h.Cfg.Types.Marshal(fmt.Errorf("an error that does not fit: %w", &fault.TooLarge{Size: len(box), Limit: limit}), me)
	}
	return box
}

// Unmarshal decodes an error that peer sent, and corrects what it claims about peer's own identity. boxed is the
// decoded error; err is set if box is malformed.
func (h *Host) Unmarshal(box []byte, peer identity.ActorID) (boxed, err error) {
	return h.Cfg.Types.UnmarshalFrom(box, peer)
}

// AsNode turns err into a remote error whose source is this node.
func (h *Host) AsNode(err error) error {
	boxed, _ := h.Unmarshal(h.Marshal(err, h.ID), h.ID) // A node reads what it has written.
	return boxed
}

// AwaitRoom waits until room is closed or ctx is done. It returns the cause of ctx, or nil if ctx is not done.
func AwaitRoom(ctx context.Context, room <-chan struct{}) error {
	select {
	case <-room:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// discarded counts messages that were still unread when the local task of s ended. It also logs them if the task has
// failed or either side was canceled, because the task may then have wanted them (scenario F-10).
func (h *Host) discarded(s *Side, messages uint64, hasFailed, isCanceled bool) {
	if s.Endpoint() == observe.TopicEndpoint { // Topics send them again, or count them for their readers.
		return
	}
	h.Count.Discarded.Add(messages)
	isCutShort := hasFailed || isCanceled
	if !isCutShort || strings.HasSuffix(s.Endpoint(), spread.ProgramSuffix) {
		return
	}
	level := slog.LevelWarn
	if isCanceled { // That is the usual way to leave a stream, and warnings reach the terminal of every Go program.
		level = slog.LevelInfo
	}
	// Log (info, warn): A stream ended with messages that nobody had read, which is a warning unless it was canceled. The
	// input and output of programs are not reported.
	h.Cfg.Logger.Log(context.Background(), level, "messages discarded",
		slog.Uint64("messages", messages), slog.String("peer", s.Peer().String()), slog.String("endpoint", s.Endpoint()))
}

// Self returns the identity of the code that runs in ctx: an actor of this node, or else the node itself.
func (h *Host) Self(ctx context.Context) identity.ActorID { return *h.Caller(ctx) }

// Caller returns the identity of the code that runs in ctx, without copying it, so the result must not be modified. It
// ignores an identity of another node, which ctx has if a process runs several nodes, because a node may act only under
// its own.
func (h *Host) Caller(ctx context.Context) *identity.ActorID {
	if id, ok := ctx.Value(SelfKey{}).(*identity.ActorID); ok && id.Node == h.ID.Node {
		return id
	}
	return &h.ID
}

// As returns a ctx whose code acts under the given name and UUID.
func (h *Host) As(ctx context.Context, name string, uuid identity.UUID) context.Context {
	return context.WithValue(ctx, SelfKey{}, &identity.ActorID{Name: name, UUID: uuid, Node: h.ID.Node})
}

// An Endpoint is a function that an actor exports. It has either a Func, which is called, or a Task, which is
// opened. Both take an encoded argument and return an encoded result.
type Endpoint struct {
	Name         string
	Isolated     bool                // It runs only in a process of its own.
	Inline       bool                // A caller on the same node runs it on its own goroutine.
	LacksHandler bool                // Its program has passed nil to Serve.
	TakesJSON    bool                // It answers an argument that has a JSON form by asking for that.
	TakesBatches bool                // One call may run it for several messages.
	GivesResult  bool                // It never uses its result again, so a caller on the same node needs no copy.
	Buffer       actorcontext.Buffer // Replaces the node's buffer unless it is zero.
	Grace        time.Duration       // Replaces the node's CancelGrace if it is longer.
	Mailbox      *mailbox.Box        // If not nil, each run waits for its turn there.
	Runs         *goworker.Policy    // What it declares for runs, or nil.
	Argument     reflect.Type        // Nil if it is unknown.

	// Func.Serve and Task.Serve in cluster/endpoint.go set one of these. It decodes arg, and calls the user's handler.
	Func func(ctx context.Context, caller Peer, arg []byte) ([]byte, error)
	Task func(ctx context.Context, s *Child, arg []byte) ([]byte, error)
}

// run calls the function of e, in the turn t unless that is nil. s is nil if e has a Func and the call has no sides.
func (e *Endpoint) run(ctx context.Context, t *mailbox.Turn, caller Peer, s *Child, arg []byte) (result []byte, err error) {
	switch {
	case t != nil:
		return e.runInTurn(ctx, t, caller, s, arg)
	case e.Task != nil:
		return e.Task(ctx, s, arg)
	}
	return e.Func(ctx, caller, arg)
}

// runInTurn waits for the turn t, and calls the function of e in it. The turn of a task ends when the task sends
// Started.
func (e *Endpoint) runInTurn(ctx context.Context, t *mailbox.Turn, caller Peer, s *Child, arg []byte) (result []byte, err error) {
	if e.Task != nil {
		s.turn = t
	}
	var h *Host
	var watch *stopwatch
	if c, isLocal := caller.(*LocalCall); isLocal {
		h, watch = c.host, &c.watch
	} else {
		h, watch = s.host, s.watch
	}
	watch.pause(h, t)
	err = t.Run(ctx, func(ctx context.Context) (err error) {
		watch.resume(h, 0)
		result, err = e.run(ctx, nil, caller, s, arg)
		// A result of raw bytes may be the actor's own slice, which the next turn may change.
		if e.Mailbox != nil && !e.GivesResult {
			result = Clone(result)
		}
		return err
	})
	return result, err
}

// ownsResult reports whether the result of run is used by nothing else.
func (e *Endpoint) ownsResult() bool { return e.GivesResult || e.Mailbox != nil }

// A Peer is the other end of a context, as far as decoding values depends on it.
type Peer interface {
	// Owner returns the [Host.Owner] on this side.
	Owner() any
}
