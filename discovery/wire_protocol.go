package discovery

import (
	"errors"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// An envelope has the keys of a [message] that are the same in all protocols, so that a refusal can name its cause.
type envelope struct {
	Protocol uint8       `cbor:"0,keyasint"`
	Kind     messageKind `cbor:"1,keyasint"`
	Update   struct {
		Head head `cbor:"1,keyasint"`
	} `cbor:"3,keyasint,omitzero"`
	// These are set in kindIncompatible.
	Reads   [2]int `cbor:"14,keyasint,omitzero"` // The sender's protocol, twice. Processes of 0.7.0 print this range.
	Release string `cbor:"17,keyasint,omitempty"`
}

// A foreignError says that a message is of another protocol. It matches [*fault.Incompatible].
type foreignError struct {
	build     release.Build
	node      identity.NodeID // It is zero unless the message has the head of a node.
	isRefusal bool
}

// Error speaks of a registrar, because a node gets this error only as the answer to its own message.
func (e *foreignError) Error() string { return e.build.Check("the server", "this process").Error() }

func (e *foreignError) Unwrap() error {
	return &fault.Incompatible{Theirs: e.build.Protocol, Ours: release.Protocol}
}

// checkProtocol returns a [*foreignError] if data is a message of another protocol.
func checkProtocol(data []byte) error {
	var e envelope
	if unmarshal(data, &e) != nil || e.Protocol == release.Protocol {
		return nil
	}
	foreign := &foreignError{build: release.Build{Protocol: int(e.Protocol)}, isRefusal: e.Kind == kindIncompatible}
	if h := e.Update.Head; h.check() == nil {
		foreign.node, foreign.build.Version = h.Node, h.Release
	} else if checkRelease(e.Release) == nil {
		foreign.build.Version = e.Release
	}
	return foreign
}

// refusalFor returns the answer to a message for which decodeMessage has returned err. It is nil unless that message is
// of another protocol, and no refusal itself.
func refusalFor(err error) []byte {
	if foreign, ok := errors.AsType[*foreignError](err); !ok || foreign.isRefusal {
		return nil
	}
	return marshal(envelope{
		Protocol: release.Protocol, Kind: kindIncompatible, Reads: [2]int{release.Protocol, release.Protocol}, Release: release.Version,
	})
}
