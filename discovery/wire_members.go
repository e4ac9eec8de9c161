package discovery

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// A Member is a live registrar, according to gossip.
type Member struct {
	Name string        `json:"name"`
	ID   identity.UUID `json:"id"` // new for each start
	Addr string        `json:"addr"`
	// Route is the registrar's GossipConfig.Route.
	Route string `json:"-"`
	// Version is the version of Tandem that the registrar runs.
	Version string `json:"version,omitempty"`
}

// gossipLabel returns the label of the packets between the registrars of a realm. It is the same in all protocols.
func gossipLabel(realm string) string { return "tandem-" + realm }

// A memberMeta is what a registrar tells the others about itself. Its encoding is the same in all protocols. The build
// comes first in its line, so that a registrar of 0.7.0 finds no route there, and does not link its broker to ours.
type memberMeta struct {
	name  string
	build release.Build
	route string
}

func (m memberMeta) encode() []byte { return []byte(m.name + "\n" + m.build.Word() + " " + m.route) }

func decodeMeta(text string) memberMeta {
	name, rest, _ := strings.Cut(text, "\n")
	build, route, _ := strings.Cut(rest, " ")
	return memberMeta{name, release.ParseBuild(build), route}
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
