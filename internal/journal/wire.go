package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A Bus is the part of a message bus that a journal needs. The buses of package transport implement
// it. All methods may be called at the same time.
type Bus interface {
	Publish(subject, reply string, data []byte) error
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error)
	MaxPayload() int
}

// The subjects of a realm. A node publishes and answers only on subjects with its own uuid.
//
//	tandem.<realm>.events                asks all nodes for the number of their last event
//	tandem.<realm>.events.<node>         batches of node
//	tandem.<realm>.n.<node>.events       asks node for more
//	tandem.<realm>.api.locate            asks a registrar what has an id
//	tandem.<realm>.api.explain           asks a registrar to explain an id
//	tandem.<realm>.api.owned             asks a registrar for the work of an owner
//	tandem.<realm>.api.work              asks a registrar for all work that runs or waits
//	tandem.<realm>.api.no-queue          is answered only by a registrar that keeps no queue
//	tandem.<realm>.api.history           asks a registrar for runs or a record
//	tandem.<realm>.reg.in.queue.<node>   asks the dispatcher of the queue, see package queue
//	tandem.<realm>.n.<node>.queue        its notices
//	tandem.<realm>.api.<name>_all        asks all registrars, after the one that got the question was slow
type subjects struct{ prefix string }

func newSubjects(realm string) subjects {
	return subjects{namespace.Of(cmp.Or(realm, identity.DefaultRealm))}
}

func (s subjects) poll() string               { return s.prefix + "events" }
func (s subjects) locate() string             { return s.prefix + "api.locate" }
func (s subjects) owned() string              { return s.prefix + "api.owned" }
func (s subjects) work() string               { return s.prefix + "api.work" }
func (s subjects) noQueue() string            { return s.prefix + "api.no-queue" }
func (s subjects) history() string            { return s.prefix + "api.history" }
func (s subjects) explain() string            { return s.prefix + "api.explain" }
func (s subjects) batches(node string) string { return s.prefix + "events." + node }

func (s subjects) fetch(node identity.UUID) string {
	return s.prefix + "n." + node.String() + ".events"
}

// sender returns the uuid of the node whose batches come on subject.
func (s subjects) sender(subject string) string { return strings.TrimPrefix(subject, s.batches("")) }

// wireVersion is the version of batches. A receiver drops those of another, and ignores fields that it does not know.
const wireVersion = release.Protocol

// A batch has a node's events with numbers above After and up to To: all that are not routine, and some that
// are. It is also the answer to a question.
type batch struct {
	Version uint8           `cbor:"0,keyasint"`
	Node    identity.NodeID `cbor:"1,keyasint"`
	After   uint64          `cbor:"2,keyasint,omitempty"`
	To      uint64          `cbor:"3,keyasint,omitempty"`
	Events  []Event         `cbor:"4,keyasint,omitempty"`
	// Running, Pools and Direct answer a question with Running set. Running is the number of contexts,
	// including those that did not fit into Events. For an id or an owner, it may omit canceled ones that did not fit.
	Running int    `cbor:"5,keyasint,omitempty"`
	Pools   []Pool `cbor:"6,keyasint,omitempty"` // At most maxPools.
	// Runs answers question.Runs. It is nil if the node keeps no runs.
	Runs   *RunList        `cbor:"7,keyasint,omitempty"`
	Direct []identity.UUID `cbor:"9,keyasint,omitempty"` // The nodes with a direct connection.
	// Output answers question.Output.
	Output []byte `cbor:"8,keyasint,omitempty"`
	// IsGreeting says that the node keeps runs. It repeats that in the answer to each poll.
	IsGreeting bool `cbor:"24,keyasint,omitempty"`
	// IsOpener answers a question for a whole ID: the node has started that work, and all of its contexts are on
	// Callees.
	IsOpener bool            `cbor:"12,keyasint,omitempty"`
	Callees  []identity.UUID `cbor:"13,keyasint,omitempty"`
	// Waiting answers question.Work.
	Waiting work.List `cbor:"16,keyasint,omitzero"`
	// Takes says that the node takes runs from the queue. Greetings and answers about runs have it.
	Takes bool `cbor:"17,keyasint,omitempty"`
	// PoolWork answers question.Pools. It has an element for each of Pools.
	PoolWork []work.Pool `cbor:"18,keyasint,omitempty"`
	// A batch with Calls has nothing else.
	Calls *callReport `cbor:"19,keyasint,omitempty"`
	// Public answers question.Public.
	Public []identity.UUID `cbor:"20,keyasint,omitempty"`
	// Callers answers question.CallersOf.
	Callers *calls.Counts `cbor:"21,keyasint,omitempty"`
	// Entity answers a question for a whole ID: the node runs that entity, which the registrars may not have yet.
	Entity identity.ActorID `cbor:"22,keyasint,omitzero"`
	// Actors answers question.Pools with the work of the other names.
	Actors *work.Actors `cbor:"23,keyasint,omitempty"`
	// Tails has the latest output of open runs, encoded by package runs. Such a batch has nothing else.
	Tails []byte `cbor:"30,keyasint,omitempty"`
}

// A question is a registrar's request to a node. By default it asks for the events with numbers above After
// and up to To.
//
// If Running is set, it asks for the contexts that run now, their number, the pools and the direct
// connections. The answer describes each context by an event, as if it started now. ID limits the answer to
// the contexts that match it, and Owner to the work of that owner.
//
// If Runs is set, it asks for the runs that the query selects. If Output is set, it asks for the output of
// that run. IDs limits the answer to these runs.
type question struct {
	After   uint64 `cbor:"1,keyasint,omitempty"`
	To      uint64 `cbor:"2,keyasint,omitempty"`
	Running bool   `cbor:"3,keyasint,omitempty"`
	ID      string `cbor:"4,keyasint,omitempty"`
	Owner   string `cbor:"7,keyasint,omitempty"`

	Runs   *RunQuery       `cbor:"5,keyasint,omitempty"`
	Output identity.UUID   `cbor:"6,keyasint,omitzero"`
	IDs    []identity.UUID `cbor:"8,keyasint,omitempty"`

	// Work, with Running, asks for the contexts and the waiting jobs of Owner, or of everyone.
	Work bool `cbor:"11,keyasint,omitempty"`
	// Pools, with Running, asks only for the pools and their work, and for the jobs of those with the name JobsOf.
	Pools  bool   `cbor:"12,keyasint,omitempty"`
	JobsOf string `cbor:"13,keyasint,omitempty"`

	// Public asks which of these actors let the history keep the details of their jobs.
	Public []identity.ActorID `cbor:"20,keyasint,omitempty"`
	// CallersOf asks who has called the actors with this name.
	CallersOf string `cbor:"21,keyasint,omitempty"`

	room int // How many bytes the answer may have. It is not sent.
}

// maxBatch is the most events, runs or targets in one message.
const maxBatch = 256

var (
	encoder = must.Get(cbor.EncOptions{Time: cbor.TimeUnixMicro}.EncMode())
	decoder = must.Get(cbor.DecOptions{
		MaxNestedLevels: 10, MaxArrayElements: 2 * maxBatch, MaxMapPairs: 64, UTF8: cbor.UTF8DecodeInvalid,
	}.DecMode())
)

// check returns an error unless b is valid: the events must be in order, and about actors of the node with
// that uuid. It also fills in each event's Node, converts times to UTC and shortens long texts.
func (b *batch) check(node string) error {
	isTooLarge := len(b.Events) > maxBatch || len(b.Pools) > maxPools
	switch {
	case b.Version != wireVersion:
		return fmt.Errorf("version %d of events, want %d", b.Version, wireVersion)
	case b.Node.UUID.String() != node:
		return errors.New("events of another node")
	case b.After > b.To || b.Running < 0 || isTooLarge:
		return errors.New("a batch that no node makes")
	case slices.ContainsFunc(b.Pools, func(p Pool) bool { return p.Actor.Node.UUID != b.Node.UUID }):
		return errors.New("a pool of another node")
	case slices.ContainsFunc(b.Pools, func(p Pool) bool {
		return min(p.Workers, p.Busy, p.Idle, p.Starting, p.Ending, p.Waiting, p.Share, p.Concurrency, p.Running) < 0
	}):
		return errors.New("a pool with fewer workers or jobs than none")
	}
	if err := identity.CheckName(b.Node.Name); err != nil {
		return err
	}
	for i := 0; b.Runs != nil && i < len(b.Runs.Runs); i++ {
		if err := b.Runs.Runs[i].check(b.Node); err != nil {
			return err
		}
	}
	if err := b.Calls.check(); err != nil {
		return err
	}
	for i := range b.PoolWork {
		if err := checkPoolWork(&b.PoolWork[i]); err != nil {
			return err
		}
	}
	if err := checkActors(b.Actors); err != nil {
		return err
	}
	last := b.After
	for i := range b.Events {
		e := &b.Events[i]
		switch {
		case e.Seq <= last || e.Seq > b.To:
			return errors.New("events out of order")
		case e.Actor.IsZero():
			return fmt.Errorf("%s event names no actor", e.Kind)
		case e.Actor.Node.UUID != b.Node.UUID, e.Kind == CancelRequested && e.Canceller.Node.UUID != b.Node.UUID:
			return fmt.Errorf("%s of an actor of another node", e.Kind)
		// One such value would break every JSON response that includes the event.
		case !e.fitsJSON():
			return errors.New("a number or time that JSON cannot represent")
		}
		last = e.Seq
		e.Node, e.Time = b.Node, e.Time.UTC()
		e.Reason = clip(e.Reason)
		e.Cause = clip(e.Cause)
		e.OriginReason = clip(e.OriginReason)
		e.Endpoint = clip(e.Endpoint)
		e.Outcome = clip(e.Outcome)
		e.Kind = Kind(clip(string(e.Kind)))
		for _, who := range [...]*identity.ActorID{&e.Actor, &e.Peer, &e.Canceller, &e.Origin} {
			who.Name, who.Node.Name = clip(who.Name), clip(who.Node.Name)
		}
	}
	return nil
}

// fitsJSON reports whether JSON can represent the numbers and times of e, and those of the run that e describes.
func (e *Event) fitsJSON() bool {
	if math.IsNaN(e.TookMS) || math.IsInf(e.TookMS, 0) || !isJSONTime(e.Time) {
		return false
	}
	return !e.isOfRun() || isJSONTime(e.run().Since)
}

// isJSONTime reports whether JSON can represent t.
func isJSONTime(t time.Time) bool { return t.UTC().Year() >= 0 && t.UTC().Year() <= 9999 }
