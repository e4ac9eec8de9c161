package actorcontext

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Flags in the first byte of a frame. The other bits hold the kind.
const (
	fromChild  = 0x80 // The child sent it.
	isAhead    = 0x40 // Message.Ahead is set.
	hasBaggage = 0x20 // Message.Baggage or Turns is not empty.
)

// prefix is the length of the kind byte and the context id, with which every frame starts.
const prefix = 1 + 16

// Overhead is how many bytes longer than its payload a frame of the stream can
// be: kind, context, number and credit.
const Overhead = prefix + 2*binary.MaxVarintLen64

// Bounds of the texts in a frame.
const (
	maxText    = 1 << 10 // For the name of an actor, node or endpoint.
	maxBaggage = 8 << 10
)

// A frame that opens a context has one text for baggage. Four other values share that text. Each begins with a control
// character, which no valid member of W3C baggage has. The order is fixed, and every part is optional:
//
//	\x03 TRACESTATE ,   the tracestate of W3C Trace Context, with \x03 in place of each of its commas
//	BAGGAGE             the real members
//	, \x02 ORIGIN       which token has started the calling job
//	, \x01 LINEAGE      the jobs through which the call has come
//	, \x00 TURNS        Message.Turns
//
// This package adds and removes only the last part, and Message.Baggage has all the others. For those, see
// PrependTracestate and AppendDescent in internal/protocol/work.

// beforeTurns separates Message.Turns from Message.Baggage.
const beforeTurns = ",\x00"

// Which optional fields a kind has, in the order in which they are written.
var (
	hasTarget = [numKinds]bool{Open: true, Call: true, Kill: true, Announce: true} // Target, Caller.
	hasCall   = [numKinds]bool{Open: true, Call: true}                             // Endpoint, Timeout, Trace.
	hasCredit = [numKinds]bool{Open: true, Started: true}
	hasLate   = [numKinds]bool{Error: true}
	hasSize   = [numKinds]bool{Announce: true, Take: true, Refuse: true}
	hasFor    = [numKinds]bool{Announce: true}
	// mayAhead lists the kinds whose payload may be sent ahead in parts.
	mayAhead = [numKinds]bool{Open: true, Call: true, Started: true, Yield: true, Return: true}
)

// AppendHead appends the frame of msg without its payload, which the caller appends. The layout is:
//
//	kind context seq [target caller] [endpoint timeout trace [baggage turns]] [credit] [late] [size] [for] payload
//
// Numbers are uvarints, texts are preceded by their length, and the payload is the rest of the frame. The
// version is in the batch that carries the frame.
func AppendHead(b []byte, msg *Message) []byte {
	kind := byte(msg.Kind)
	if msg.From == Child {
		kind |= fromChild
	}
	if msg.Ahead {
		kind |= isAhead
	}
	baggage := msg.Baggage
	if msg.Turns != "" && len(baggage)+len(beforeTurns)+len(msg.Turns) <= maxBaggage {
		baggage += beforeTurns + msg.Turns
	}
	if baggage != "" && hasCall[msg.Kind] {
		kind |= hasBaggage
	}
	b = append(b, kind)
	b = append(b, msg.Context[:]...)
	b = binary.AppendUvarint(b, msg.Seq)
	if hasTarget[msg.Kind] {
		b = append(b, msg.Target[:]...)
		b = append(b, msg.Caller.UUID[:]...)
		b = append(b, msg.Caller.Node.UUID[:]...)
		b = appendText(b, msg.Caller.Name)
		b = appendText(b, msg.Caller.Node.Name)
	}
	if hasCall[msg.Kind] {
		b = appendText(b, msg.Endpoint)
		b = binary.AppendUvarint(b, uint64(max(0, msg.Timeout)))
		b = append(b, msg.Trace[:]...)
		if baggage != "" {
			b = appendText(b, baggage)
		}
	}
	if hasCredit[msg.Kind] {
		b = binary.AppendUvarint(b, msg.Credit)
	}
	if hasLate[msg.Kind] {
		b = appendText(b, msg.Late)
	}
	if hasSize[msg.Kind] {
		b = binary.AppendUvarint(b, msg.Size)
	}
	if hasFor[msg.Kind] {
		b = append(b, byte(msg.For))
	}
	return b
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// errShort is the error for a truncated frame.
var errShort = errors.New("parse frame: too short")

// ParseMessage parses a frame. The payload is a slice of frame, not a copy. For every frame that it accepts,
// [AppendHead] writes the same bytes again, except that it uses the shortest encoding of each number.
func ParseMessage(frame []byte) (msg Message, err error) {
	err = msg.Parse(frame)
	return msg, err
}

// Parse parses a frame into msg, which must be zero or the result of an earlier Parse. The payload is a slice of frame.
// After an error, the contents of msg are undefined.
func (msg *Message) Parse(frame []byte) error {
	if len(frame) == 0 {
		return errShort
	}
	kind := Kind(frame[0] &^ (fromChild | isAhead | hasBaggage))
	ahead := frame[0]&isAhead != 0
	baggage := frame[0]&hasBaggage != 0
	if kind == 0 || kind >= numKinds || !kind.allowsFlags(ahead, baggage) {
		return fmt.Errorf("parse frame: unknown kind %d", frame[0]&^fromChild)
	}
	if len(frame) < prefix {
		return errShort
	}
	// Keep the previous strings, so that equal ones need no allocation.
	name := msg.Caller.Name
	node := msg.Caller.Node.Name
	endpoint := msg.Endpoint
	// Clear msg only if its previous kind had fields that are not overwritten below. Skipping this makes
	// streams faster.
	if hasTarget[msg.Kind] || hasLate[msg.Kind] || hasSize[msg.Kind] {
		*msg = Message{}
	}
	msg.Kind = kind
	msg.From = Side(frame[0] / fromChild)
	msg.Ahead = ahead
	msg.Credit = 0
	msg.Err = nil
	msg.Context = identity.UUID(frame[1:])
	r := reader{b: frame[prefix:]}
	msg.Seq = r.number()
	if hasTarget[msg.Kind] {
		msg.Target = r.uuid()
		msg.Caller.UUID, msg.Caller.Node.UUID = r.uuid(), r.uuid()
		msg.Caller.Name, msg.Caller.Node.Name = r.text(maxText, name), r.text(maxText, node)
	}
	if hasCall[msg.Kind] {
		msg.Endpoint = r.text(maxText, endpoint)
		r.call(msg, baggage)
	}
	if hasCredit[msg.Kind] {
		msg.Credit = r.number()
	}
	if hasLate[msg.Kind] {
		if late := r.take(r.number()); len(late) > 0 {
			msg.Late = late
		}
	}
	if hasSize[msg.Kind] {
		msg.Size = r.number()
	}
	if hasFor[msg.Kind] {
		if b := r.take(1); len(b) == 1 {
			msg.For = Kind(b[0])
		}
		if r.err == nil && (msg.For >= numKinds || !mayAhead[msg.For]) {
			return fmt.Errorf("parse frame: a value for kind %d", uint8(msg.For))
		}
	}
	msg.Payload = r.b
	return r.err
}

// allowsFlags reports whether a frame of kind k may say that its value was sent ahead, and that it has baggage.
func (k Kind) allowsFlags(ahead, baggage bool) bool {
	if ahead && !mayAhead[k] {
		return false
	}
	return !baggage || hasCall[k]
}

// A reader reads the fields of a frame in order. After an error it returns zero values.
type reader struct {
	b   []byte
	err error
}

// call reads the fields of Open and Call that follow the endpoint.
func (r *reader) call(msg *Message, baggage bool) {
	if msg.Timeout = time.Duration(r.number()); msg.Timeout < 0 {
		r.err = errors.New("parse frame: timeout out of range")
	}
	copy(msg.Trace[:], r.take(uint64(len(msg.Trace))))
	if !baggage {
		return
	}
	if msg.Baggage = r.text(maxBaggage, ""); msg.Baggage == "" && r.err == nil {
		r.err = errors.New("parse frame: empty baggage")
	}
	if own, turns, _ := strings.Cut(msg.Baggage, beforeTurns); turns != "" {
		msg.Baggage, msg.Turns = own, turns
	}
}

// take returns the next n bytes, without copying them.
func (r *reader) take(n uint64) []byte {
	if r.err == nil && n > uint64(len(r.b)) {
		r.err = errShort
	}
	if r.err != nil {
		return nil
	}
	part := r.b[:n:n]
	r.b = r.b[n:]
	return part
}

func (r *reader) uuid() (id identity.UUID) {
	copy(id[:], r.take(uint64(len(id))))
	return id
}

func (r *reader) number() uint64 {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.err = errShort
		return 0
	}
	r.b = r.b[n:]
	return v
}

// text reads a string of at most limit bytes. If the string equals last, it returns last and allocates
// nothing.
func (r *reader) text(limit uint64, last string) string {
	n := r.number()
	if n > limit {
		r.err = errors.New("parse frame: text too long")
		return ""
	}
	if b := r.take(n); string(b) != last {
		return string(b)
	}
	return last
}
