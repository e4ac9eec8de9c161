package discovery

import "github.com/tandem-actors/tandem/identity"

// A Member is a live registrar, according to gossip.
type Member struct {
	Name string        `json:"name"`
	ID   identity.UUID `json:"id"` // new for each start
	Addr string        `json:"addr"`
	// Route is the registrar's GossipConfig.Route.
	Route string `json:"-"`
	// Version is the version of Tandem that the registrar runs. It is empty for a release before 0.4.0, and for a
	// moment after the registrar has joined.
	Version string `json:"version,omitempty"`
	// IsUnversioned says that the registrar has sent its state without a version, which proves a release before 0.4.0.
	IsUnversioned bool `json:"-"`
}

// maxSeeds limits the addresses in a seedsMessage.
const maxSeeds = 16

// A seedsMessage is a request for addresses of ring members or, with Addrs, the answer.
type seedsMessage struct {
	Version uint8    `cbor:"0,keyasint"`
	Addrs   []string `cbor:"1,keyasint"`
	// Applicant is the node that asks, if it would stay out of a full ring. IsFull answers that it must (rule 18).
	Applicant identity.UUID `cbor:"2,keyasint,omitzero"`
	IsFull    bool          `cbor:"3,keyasint,omitempty"`
}
