package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// Bounds of a message. Larger ones are refused when they arrive.
const (
	maxMessage   = 4 << 20  // bytes
	maxElements  = 16 << 10 // elements of one array
	maxEndpoints = 1024     // endpoints of one actor
	maxWhy       = 512      // bytes of a reason or a canceller, so that a tombstone fits into a broadcast
	maxAddr      = 128      // bytes of an IP address and a port
	maxRelease   = 32       // bytes of a version of Tandem
	maxParts     = 16 << 10 // parts of one snapshot
)

// A messageKind says what a message is for. Never change a number within a protocol. The package comment says how to
// add one.
type messageKind uint8

// The kinds of messages. Each comment says who sends the message to whom.
const (
	kindUpdate      messageKind = iota + 1 // node or registrar: a head, with operations or a part of a snapshot
	kindLeave                              // node to registrars: the instance shuts down
	kindAck                                // registrar to node: the head of its replica; State counts the live registrars
	kindProbe                              // any process to node: is the instance alive, and does it have Actor, or an actor with Name?
	kindAlive                              // answer to kindProbe; Has is set if the node has the actor
	kindPull                               // registrar to node or registrar: request for a snapshot; in a roll call, Has means that it takes turns
	kindTombstone                          // registrar to registrar or node: these instances are dead
	kindState                              // registrar to registrar: periodic exchange of heads and tombstones; Has means that it takes turns
	kindEvidence                           // node to registrars: Node does not answer, or does not have Actor
	kindQuery                              // Node to one registrar: look up Name
	kindAnswer                             // answer to kindQuery: the actors, newest first; Has means that the name is expected (rule 20)
	kindName                               // registrar to nodes: the actor in Found came (Has) or went; or its Node has State
	kindNode                               // registrar to nodes: an instance has changed to State
	kindVoteRequest                        // registrar to registrar: probe Node and vote; Has means that its lease expired
	kindVote                               // answer to kindVoteRequest; State is the vote
	kindBye                                // registrar to registrars: the sender shuts down
	kindOffer                              // registrar to node: how to pace its heartbeats
	kindSuspects                           // registrar to registrar: the paced instances in Heads have failed a probe

	// kindIncompatible answers a message of another protocol; see wire_protocol.go.
	kindIncompatible messageKind = 255
)

// The values of State in a kindNode message. They apply to all actors of the instance.
const (
	nodeBack    = 1 // it was suspect or gone, and is up again
	nodeSuspect = 2
	nodeGone    = 3 // evicted, or it left
)

// The values of State in a kindAnswer message. Zero means that the answer is complete.
const (
	// answerPartial means that actors may be missing, because the registrar is still warming up.
	answerPartial = 1
	// answerDoubtful means that the registrar knows no actor that is up, but cannot rule one out. The answer
	// lists the actors on suspect nodes.
	answerDoubtful = 2
)

// A message is what nodes and registrars send to each other. Its kind decides which fields are used. Node is the
// instance that the message is about. In kindAck, kindBye and a roll call, it is the id of the sending registrar
// instead.
type message struct {
	Version    uint8         `cbor:"0,keyasint"`
	Kind       messageKind   `cbor:"1,keyasint"`
	From       string        `cbor:"2,keyasint,omitempty"` // the registrar that sent it; gossip only
	Update     *update       `cbor:"3,keyasint,omitempty"` // a head, perhaps with operations
	Node       identity.UUID `cbor:"4,keyasint,omitzero"`  // an instance or a registrar; see above
	Actor      identity.UUID `cbor:"5,keyasint,omitzero"`
	Has        bool          `cbor:"6,keyasint,omitempty"` // a flag whose meaning depends on Kind
	Name       string        `cbor:"7,keyasint,omitempty"`
	Why        Why           `cbor:"8,keyasint,omitzero"`
	Tombstones []tombstone   `cbor:"9,keyasint,omitempty"`
	Heads      []sighting    `cbor:"10,keyasint,omitempty"`
	Found      []foundActor  `cbor:"11,keyasint,omitempty"`
	State      uint8         `cbor:"12,keyasint,omitempty"` // a number whose meaning depends on Kind
	Round      uint64        `cbor:"13,keyasint,omitempty"` // the poll that a vote belongs to
	Diff       *diff         `cbor:"15,keyasint,omitempty"` // in a query and its answer
	GuestAddr  string        `cbor:"16,keyasint,omitempty"` // in a node's own updates: where it answers pings (rule 18)

	MayReconnect bool   `cbor:"18,keyasint,omitempty"` // in a node's own heartbeats and operations (rule 21)
	Pace         *pace  `cbor:"19,keyasint,omitempty"` // in a node's own heartbeats (rule 22)
	Offer        *offer `cbor:"20,keyasint,omitempty"`

	// Others are further instances to which a kindNode message applies.
	Others []identity.UUID `cbor:"21,keyasint,omitempty"`
}

// A tombstone declares an instance dead, up to and including the incarnation Inc (rules 4 and 5).
type tombstone struct {
	Node   identity.NodeID `cbor:"1,keyasint"`
	Inc    uint64          `cbor:"2,keyasint"`
	Reason string          `cbor:"3,keyasint,omitempty"`
	By     string          `cbor:"4,keyasint,omitempty"` // the registrar or operator that decided it
	At     int64           `cbor:"5,keyasint"`           // Unix nanoseconds, by the registrar's clock
}

// finalIncarnation is the incarnation in the tombstone of an instance that has left. No incarnation is higher, so
// the tombstone cannot be refuted.
const finalIncarnation = math.MaxUint64

// IsFinal reports whether the instance has left, as opposed to being evicted.
func (ts tombstone) IsFinal() bool { return ts.Inc == finalIncarnation }

// A sighting is the head of an instance, and the time since any registrar last heard the instance.
type sighting struct {
	Head   head          `cbor:"1,keyasint"`
	Silent time.Duration `cbor:"2,keyasint"`
}

// A foundActor is an actor in an answer.
type foundActor struct {
	Actor      identity.ActorID `cbor:"1,keyasint"`
	Registered int64            `cbor:"2,keyasint"` // Unix nanoseconds
}

// Entry returns f as an Entry, without endpoints and sequence number.
func (f foundActor) Entry() Entry {
	return Entry{Actor: f.Actor, Registered: time.Unix(0, f.Registered).UTC()}
}

// decoder has tight limits, so that a malformed message cannot use much memory or stack.
var decoder = must.Get(cbor.DecOptions{
	MaxNestedLevels:  8,
	MaxArrayElements: maxElements,
	MaxMapPairs:      32,
}.DecMode())

// marshal encodes a message or a saved state. It panics if v cannot be encoded, which would be a bug.
func marshal(v any) []byte { return must.Get(cbor.Marshal(v)) }

// unmarshal decodes data into v. It refuses data that is nested too deeply or has too many elements.
func unmarshal(data []byte, v any) error { return decoder.Unmarshal(data, v) }

// updateMessages returns the messages that carry the parts of a snapshot.
func updateMessages(parts []update) []*message {
	messages := make([]*message, 0, len(parts))
	for _, u := range parts {
		messages = append(messages, &message{Kind: kindUpdate, Update: &u})
	}
	return messages
}

// Encode sets the version of m and encodes it.
func (m *message) Encode() []byte {
	m.Version = release.Protocol
	return marshal(m)
}

// decodeMessage parses and validates a message, so that handlers need no checks of their own. The message shares no memory
// with data. If it is of another protocol, the error is a [*foreignError]. So kindIncompatible never reaches a handler.
func decodeMessage(data []byte) (*message, error) {
	if len(data) > maxMessage {
		return nil, fmt.Errorf("decode registry message: %d bytes are over the limit of %d", len(data), maxMessage)
	}
	m := new(message)
	err := unmarshal(data, m)
	if err != nil || m.Version != release.Protocol {
		err = cmp.Or(checkProtocol(data), err)
	}
	if err != nil {
		return nil, fmt.Errorf("decode registry message: %w", err)
	}
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("decode registry message: %w", err)
	}
	return m, nil
}

// check validates the fields that m's kind uses.
func (m *message) check() error {
	if len(m.Why.Reason) > maxWhy || len(m.Why.Canceller) > maxWhy {
		return errors.New("reason is too long")
	}
	if len(m.GuestAddr) > maxAddr {
		return errors.New("address is too long")
	}
	if err := m.Pace.check(); err != nil {
		return err
	}
	switch m.Kind {
	case kindUpdate, kindLeave, kindAck, kindAlive:
		if m.Update == nil {
			return fmt.Errorf("kind %d without an update", m.Kind)
		}
		return m.Update.check()
	case kindProbe, kindPull, kindEvidence, kindNode, kindVoteRequest, kindVote, kindBye:
		if m.Node == (identity.UUID{}) {
			return fmt.Errorf("kind %d without a node", m.Kind)
		}
		// A vote may carry the instance's answer to the voter's probe.
		if m.Update != nil {
			return m.Update.check()
		}
	case kindQuery, kindName:
		return errors.Join(identity.CheckName(m.Name), m.CheckLists())
	case kindOffer:
		return m.Offer.check()
	case kindTombstone, kindState, kindAnswer, kindSuspects:
		return m.CheckLists()
	default: // A kind from a later release is valid. Handlers ignore it.
	}
	return nil
}

// CheckLists validates the tombstones, heads, actors and buckets in m.
func (m *message) CheckLists() error {
	errs := []error{m.Diff.check()}
	for _, o := range m.Tombstones {
		if len(o.Reason) > maxWhy || len(o.By) > identity.MaxName {
			errs = append(errs, errors.New("the reason or the author of a tombstone is too long"))
		}
		errs = append(errs, checkID(o.Node.Name, o.Node.UUID))
	}
	for _, v := range m.Heads {
		errs = append(errs, v.Head.check())
	}
	for _, f := range m.Found {
		errs = append(errs, checkID(f.Actor.Name, f.Actor.UUID), checkID(f.Actor.Node.Name, f.Actor.Node.UUID))
	}
	return errors.Join(errs...)
}

// check validates u. Sequence numbers must increase and stay within the head. They may have gaps only in a
// snapshot, which in turn has no deregistrations.
func (u *update) check() error {
	// An update that is no snapshot has part 0 of 0.
	isPartInRange := 0 <= u.Part && u.Part <= max(0, u.Parts-1)
	if u.Parts < 0 || u.Parts > maxParts || !isPartInRange {
		return fmt.Errorf("part %d of %d", u.Part, u.Parts)
	}
	var last uint64
	for i, o := range u.Ops {
		switch {
		case o.Seq <= last || o.Seq > u.Head.Seq:
			return fmt.Errorf("operation %d after %d in a log of %d", o.Seq, last, u.Head.Seq)
		case u.Parts == 0 && i > 0 && o.Seq != last+1:
			return fmt.Errorf("operation %d follows %d", o.Seq, last)
		case u.Parts > 0 && o.Gone != nil:
			return errors.New("snapshot with an actor that is gone")
		}
		if err := o.Check(); err != nil {
			return err
		}
		last = o.Seq
	}
	return u.Head.check()
}

// check validates the texts and the uuid in h.
func (h head) check() error {
	return errors.Join(checkID(h.Node.Name, h.Node.UUID), checkRelease(h.Release))
}

func checkRelease(version string) error {
	if len(version) > maxRelease {
		return errors.New("version of Tandem is too long")
	}
	return nil
}

// Check validates the fields of a registration or deregistration.
func (o *op) Check() error {
	if o.Gone != nil {
		if len(o.Gone.Reason) > maxWhy || len(o.Gone.Canceller) > maxWhy {
			return errors.New("reason is too long")
		}
		return nil
	}
	if len(o.Endpoints) > maxEndpoints {
		return fmt.Errorf("actor with %d endpoints, more than %d", len(o.Endpoints), maxEndpoints)
	}
	for _, e := range o.Endpoints {
		if err := identity.CheckName(e); err != nil {
			return err
		}
	}
	return checkID(o.Name, o.Actor)
}

// checkID validates the name and uuid of a node or an actor.
func checkID(name string, id identity.UUID) error {
	if id == (identity.UUID{}) {
		return fmt.Errorf("%.64q has no uuid", name)
	}
	return identity.CheckName(name)
}

// clip shortens s to maxWhy bytes of valid UTF-8. The cut may split a character, whose remaining bytes are dropped.
// An ellipsis marks the cut.
func clip(s string) string {
	if len(s) > maxWhy {
		s = s[:maxWhy-len("…")] + "…"
	}
	return strings.ToValidUTF8(s, "")
}

// clipName shortens s to at most identity.MaxName bytes of valid UTF-8, the limit for the author of a tombstone.
func clipName(s string) string {
	s = strings.ToValidUTF8(s, "")
	for len(s) > identity.MaxName {
		_, last := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-last]
	}
	return s
}
