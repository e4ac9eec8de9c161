package fault

import (
	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
)

// Bounds of an error on the wire. Longer parts are cut by the sender and refused by the receiver.
const (
	// Limit (calls): Error sent to another node: {bytes}, with {maxText bytes} of text. The error is shortened, and
	// says how much is missing.
	maxBox     = 64 << 10 // The whole encoded error, in bytes.
	maxStack   = 64 << 10
	maxText    = 16 << 10
	maxDetail  = 8 << 10 // The encoded fields of one registered type.
	maxType    = 256
	maxNote    = 512
	maxFlaw    = 512
	maxNotes   = 8
	maxPath    = 32
	maxMarks   = 8
	maxMembers = 64 // At all depths together.
	maxDepth   = 8  // The nesting of causes and members.
)

// box is an error on the wire. A box with a canceller or a wave is a [Canceled].
type box struct {
	Type      string             `cbor:"1,keyasint,omitempty"`
	Message   string             `cbor:"2,keyasint,omitempty"`
	Stack     string             `cbor:"3,keyasint,omitempty"`
	Source    identity.ActorID   `cbor:"4,keyasint"`
	Path      []identity.ActorID `cbor:"5,keyasint,omitempty"`
	Marks     []mark             `cbor:"6,keyasint,omitempty"`
	Canceller *identity.ActorID  `cbor:"7,keyasint,omitempty"`
	Cause     *box               `cbor:"8,keyasint,omitempty"`
	Wave      identity.UUID      `cbor:"9,keyasint,omitempty"`
	Hop       int                `cbor:"10,keyasint,omitempty"`
	Span      []byte             `cbor:"11,keyasint,omitempty"`
	Elided    int                `cbor:"12,keyasint,omitempty"`
	Notes     []Note             `cbor:"13,keyasint,omitempty"`
	Members   []box              `cbor:"14,keyasint,omitempty"`
	Dropped   int                `cbor:"15,keyasint,omitempty"`
	Flaw      string             `cbor:"16,keyasint,omitempty"`
	Kill      bool               `cbor:"17,keyasint,omitempty"`
	Output    string             `cbor:"18,keyasint,omitempty"`
	Indirect  bool               `cbor:"25,keyasint,omitempty"`
}

// A mark says that an error is of the kind that Label stands for. Detail has the error's fields.
// They are encoded separately, so that nodes that do not know the label can pass them on.
type mark struct {
	Label  string `cbor:"1,keyasint"`
	Detail []byte `cbor:"2,keyasint,omitempty"`
}

var decoder = must.Get(cbor.DecOptions{
	MaxNestedLevels:  64,
	MaxArrayElements: 1024,
	MaxMapPairs:      64,
	UTF8:             cbor.UTF8DecodeInvalid, // Errors may contain file names, which need not be UTF-8.
}.DecMode())

// Marshal encodes err for self without registered types; see [Types.Marshal].
func Marshal(err error, self identity.ActorID) []byte { return own.Marshal(err, self) }

// Unmarshal decodes an error without registered types; see [Types.Unmarshal] for the results.
func Unmarshal(data []byte) (error, error) { return own.Unmarshal(data) }
