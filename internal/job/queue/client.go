package queue

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// Subject returns where the node sender sends its requests. A broker with keys lets no node name another there. Only registrars
// can use the zero id.
func Subject(realm string, sender identity.UUID) string {
	return goworker.QueueSubject(realm, sender.String())
}

// AllSubjects returns the pattern that matches the [Subject] of each sender.
func AllSubjects(realm string) string { return goworker.QueueSubject(realm, "*") }

// SenderOf returns the sender that subject names. ok is false if that is no [Subject] of realm.
func SenderOf(realm, subject string) (sender identity.UUID, ok bool) {
	id, ok := strings.CutPrefix(subject, goworker.QueueSubject(realm, ""))
	ok = ok && sender.UnmarshalText([]byte(id)) == nil
	return sender, ok
}

// NoticeSubject returns where a node gets its notices.
func NoticeSubject(realm string, node identity.UUID) string {
	return prefix(realm) + "n." + node.String() + ".queue"
}

func prefix(realm string) string { return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) }

var (
	// An id has the same encoding without its method MarshalBinary, which would allocate.
	encoder = must.Get(cbor.EncOptions{Time: cbor.TimeUnixMicro, BinaryMarshaler: cbor.BinaryMarshalerNone}.EncMode())
	decoder = must.Get(cbor.DecOptions{MaxNestedLevels: 16, UTF8: cbor.UTF8DecodeInvalid}.DecMode())
)

// Marshal encodes a message, or the request of a run.
func Marshal(v any) []byte { return must.Get(encoder.Marshal(v)) }

// Unmarshal is the reverse of [Marshal]. It ignores fields that it does not know.
func Unmarshal(data []byte, v any) error { return decoder.Unmarshal(data, v) }

// Errors of a [Client].
var (
	// ErrNoQueue says that the registrar keeps no queue, like that of package clustertest by default. Nothing has changed.
	ErrNoQueue = errors.New("the cluster keeps no queue")
	// ErrNoDispatcher says that no registrar serves the queue now. Nothing has changed.
	ErrNoDispatcher error = unreachableError("no registrar serves the queue; more than half of them must run and be able to save it, or one must reach their database")
	// ErrUnanswered says that a request has been sent, and may have been carried out.
	ErrUnanswered error = unreachableError("the registrars have not confirmed a change of the queue")
)

// An unreachableError matches [fault.ErrUnreachable], and has a text of its own.
type unreachableError string

func (e unreachableError) Error() string { return string(e) }

// Unwrap returns [fault.ErrUnreachable].
func (unreachableError) Unwrap() error { return fault.ErrUnreachable }

// A RefusedError is a [Refusal] with its text.
type RefusedError struct {
	Refusal Refusal
	Why     string
}

// Error returns the text.
func (e *RefusedError) Error() string { return e.Why }

// Unwrap returns the standard error for the refusal, or nil.
func (e *RefusedError) Unwrap() error {
	switch e.Refusal {
	case Unknown:
		return fault.ErrNotFound
	case Full:
		return fault.ErrBusy
	case NoEndpoint:
		return fault.ErrNoEndpoint
	case Invalid, IDReused, Stopped:
		return fault.ErrMisuse
	case ForeignName:
		return fault.ErrDenied
	default:
		return nil
	}
}

// refusalTypes has the labels by which a client knows refusals after a node has passed them on.
var refusalTypes = map[Refusal]string{
	UniqueHeld: "unique_held", ForeignName: "foreign_name",
	NoRoomForKey: "no_room_for_key", KeyReused: "key_reused", KeyClaimed: "key_claimed", IDReused: "id_reused", Stopped: "tree_stopped",
	Starting: "run_starting", Repeated: "run_repeated", Unserved: "queue_unserved",
}

// ErrorType returns the label of the error for other nodes. Most refusals have none of their own.
func (e *RefusedError) ErrorType() string { return refusalTypes[e.Refusal] }

// FromNode returns the refusal of the queue that a node has passed on as err, or else err.
func FromNode(err error) error {
	if remote, ok := errors.AsType[*fault.RemoteError](err); ok {
		for refusal, label := range refusalTypes {
			if remote.Type == label {
				return &RefusedError{refusal, remote.Message}
			}
		}
	}
	return err
}

// IsRefused reports whether err is that refusal.
func IsRefused(err error, as Refusal) bool {
	refused, ok := errors.AsType[*RefusedError](err)
	return ok && refused.Refusal == as
}

const (
	// askTimeout is long enough for an election, and to replace a connection to a frozen broker.
	askTimeout = 8 * time.Second
	// AnswerTimeout is how long one try waits for its answer. The time of a slow link comes on top.
	AnswerTimeout = 3 * time.Second
	// Park is about how long the dispatcher keeps an [Await].
	Park = 3 * time.Second

	pingTimeout = 250 * time.Millisecond // For the first ping. Each further one gets more.
	trustFor    = 500 * time.Millisecond // How long after an answer the dispatcher is not pinged.
)

// A Client sends requests to the dispatcher. It is safe for concurrent use, and must not be copied.
type Client struct {
	Bus   journal.Bus
	Realm string
	Node  identity.UUID // The sender. It is zero for a registrar.

	answered atomic.Pointer[time.Time] // When the last answer came. Nil after a request without one.
	sharing  sharing
	watcher  watcher
	passed   passedNames
}

// Ask sends r to the dispatcher, and retries until it gets an answer or askTimeout passes. A refusal is returned as a
// [*RefusedError]. An error that matches [ErrUnanswered] means that r may have been carried out; after any other error,
// nothing changed.
//
// Each try first looks for a dispatcher, so that the lack of one gives a definite error unless r was already sent. If a
// request to start a run is resent and gets a refusal that may be temporary, its outcome is uncertain, too. Many starts that
// are asked for at the same time share messages.
func (c *Client) Ask(ctx context.Context, r Request) (Answer, error) {
	// This timeout is extended while the connection lags or a large message makes progress.
	limited, stop := lag.WithTimeout(ctx, askTimeout)
	defer stop()
	add, isStart := r.(*Add)
	for isSent := false; ; isSent = true {
		err := c.Find(limited)
		switch {
		case err != nil && isSent:
			return Answer{}, errors.Join(ErrUnanswered, context.Cause(ctx))
		case err != nil:
			return Answer{}, cmp.Or(context.Cause(ctx), err)
		}
		var a Answer
		if isStart {
			a, err = c.tryShared(limited, add)
		} else {
			a, err = c.Try(limited, r)
		}
		// Zero means no refusal. A permanent refusal also applies to every earlier copy of the start.
		isFinal := a.Refusal == 0 || a.Refusal.isPermanent()
		if isSent && isStart && !isFinal { // An earlier try may still arrive, and be accepted.
			return a, ErrUnanswered
		}
		if !errors.Is(err, ErrUnanswered) {
			return a, err
		}
	}
}

// Try sends r once. An [Await] gets extra time, because the dispatcher holds it as a long poll. A refusal is returned
// as a [*RefusedError]. Any other failure becomes [ErrUnanswered], since r may have arrived, and makes the client look
// for the dispatcher again. The exception is a request or an answer that was too large.
func (c *Client) Try(ctx context.Context, r Request) (a Answer, err error) {
	timeout := AnswerTimeout
	if _, isAwait := r.(*Await); isAwait {
		timeout += Park
	}
	a, err = c.send(ctx, r, timeout)
	if err != nil && !oversize.Is(err) {
		// Forget the last answer, so that the next request pings first.
		c.answered.Store(nil)
		return Answer{}, ErrUnanswered
	}
	if a.Refusal != 0 {
		err = &RefusedError{a.Refusal, a.Why}
	}
	return a, err
}

// send does one round trip, and records when the dispatcher last answered. It rejects an answer to an exchange that is
// read after the deadline, because its assignments may be stale.
func (c *Client) send(ctx context.Context, r Request, timeout time.Duration) (a Answer, err error) {
	ctx, stop := lag.WithTimeout(ctx, timeout)
	defer stop()
	data, err := c.Bus.Request(ctx, Subject(c.Realm, c.Node), EncodeRequest(r, time.Now()))
	// An exchange is a node's request for runs to work on.
	if _, isExchange := r.(*Exchange); isExchange && err == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = ctx.Err() // The node has stalled, and may have missed cancels of the runs that it was given.
	}
	if err == nil {
		err = Unmarshal(data, &a)
	}
	if err != nil {
		return a, err
	}
	c.answered.Store(new(time.Now()))
	return a, nil
}

// Find pings until the dispatcher, the registrar that runs the queue, answers. Callers do this before they send a
// change, because they could not tell whether an unanswered change was made. A recent answer saves the ping. The
// timeout of the pings grows to allow for slow links, and a ping that fails early is followed by a pause.
//
// Find returns [ErrNoQueue] if the registrars have no queue, and [ErrNoDispatcher] if the bus is closed or ctx
// is done. ctx must have a deadline.
func (c *Client) Find(ctx context.Context) error {
	if c.HasDispatcher() && ctx.Err() == nil {
		return nil
	}
	for timeout := pingTimeout; ctx.Err() == nil; timeout = min(timeout+pingTimeout/2, AnswerTimeout) {
		_, err := c.send(ctx, Ping{}, timeout)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, fault.ErrClosed):
			return ErrNoDispatcher
		case errors.Is(err, fault.ErrUnreachable) && c.hasRegistrarWithoutQueue(ctx):
			return ErrNoQueue
		case !errors.Is(err, context.DeadlineExceeded):
			_ = sleep.For(ctx, pingTimeout) // The loop notices the end of ctx.
		}
	}
	return ErrNoDispatcher
}

// HasDispatcher reports whether the dispatcher has just answered, so that a request needs no search.
func (c *Client) HasDispatcher() bool {
	at := c.answered.Load()
	return at != nil && time.Since(*at) < trustFor
}

// hasRegistrarWithoutQueue reports whether a registrar says that it keeps no queue.
func (c *Client) hasRegistrarWithoutQueue(ctx context.Context) bool {
	ctx, stop := lag.WithTimeout(ctx, AnswerTimeout)
	defer stop()
	return journal.LacksQueue(ctx, c.Bus, c.Realm)
}

// Status describes the queue. If ctx is done first, the error is [ErrNoDispatcher].
func (c *Client) Status(ctx context.Context) (Status, error) {
	return c.status(ctx, StatusQuery{})
}

// Glance describes the queue cheaply, for regular samples. The dispatcher answers from its memory without proof that it
// still leads, so it may just have been replaced. The queues lack Actors and Functions.
func (c *Client) Glance(ctx context.Context) (Status, error) {
	return c.status(ctx, StatusQuery{IsSample: true})
}

// status sends the status query r, and returns the result with its times in UTC, so that its JSON does not depend on
// the local time zone. A query changes nothing, so a timeout or a missing answer is reported as [ErrNoDispatcher]
// rather than as an uncertain change.
func (c *Client) status(ctx context.Context, r Request) (Status, error) {
	a, err := c.Ask(ctx, r)
	if err != nil && ctx.Err() != nil || errors.Is(err, ErrUnanswered) {
		return Status{}, ErrNoDispatcher
	}
	if err != nil {
		return Status{}, err
	}
	status := *cmp.Or(a.Status, new(Status))
	status.Queues = append([]Queue{}, status.Queues...) // JSON must show [] instead of null.
	for i := range status.Queues {
		q := &status.Queues[i]
		q.Oldest = q.Oldest.UTC()
		for j := range q.Functions {
			f := &q.Functions[j]
			f.Oldest, f.OldestReady = f.Oldest.UTC(), f.OldestReady.UTC()
		}
	}
	status.Hold.Since = status.Hold.Since.UTC()
	for i := range status.Silent {
		n := &status.Silent[i]
		n.Since, n.SettlesAt = n.Since.UTC(), n.SettlesAt.UTC()
	}
	return status, nil
}

// ChangeBatch applies change, and returns the state of the batch. The error matches [fault.ErrNotFound] if the queue
// has no open run of it.
func (c *Client) ChangeBatch(ctx context.Context, change BatchChange) (Batch, error) {
	a, err := c.Ask(ctx, &change)
	return *cmp.Or(a.Batch, new(Batch)), err
}

// Release lets the selected runs begin that are on hold, and returns their number.
func (c *Client) Release(ctx context.Context, s Selection) (int, error) {
	a, err := c.askUntilDone(ctx, Release(s))
	return a.Count, err
}

// Cancel cancels the selected runs. The answer counts those that have waited, and so have ended by it. The others keep the
// cancel until their nodes report their ends.
func (c *Client) Cancel(ctx context.Context, cancel Cancel) (Answer, error) {
	return c.askUntilDone(ctx, CancelRuns{Cancel: &cancel})
}

// Add adds the runs that more counts or names to those of a.
func (a *Answer) Add(more Answer) {
	a.Count += more.Count
	a.Recalled = append(a.Recalled, more.Recalled...)
	a.Ended = append(a.Ended, more.Ended...)
}

// maxEnded is about how many ids the answer of [Client.Cancel] has at most.
const maxEnded = 100_000

// askUntilDone repeats r while the dispatcher answers that more is left, because a large change takes several commits.
// It sums up the answers, and stops collecting the ids of ended runs at maxEnded, to bound the size of the result.
// After an error, it returns the sum so far.
func (c *Client) askUntilDone(ctx context.Context, r Request) (Answer, error) {
	for sum := (Answer{}); ; {
		a, err := c.Ask(ctx, r)
		// Run and Tree are the current states of the requested run and its descendants, so the latest answer counts.
		sum.Run, sum.Tree = a.Run, a.Tree
		if len(sum.Ended) >= maxEnded {
			a.Ended = nil
		}
		sum.Add(a)
		if err != nil || !a.More {
			return sum, err
		}
	}
}
