package transport

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// ResetDirect asks a node to close all its direct connections. Its links go on over the bus, and get new connections from
// there after some seconds. So a peer that the brokers no longer admit loses its last way to that node. Brokers with keys let only registrars
// ask this. The request may be lost.
func ResetDirect(bus Bus, realm string, node identity.UUID) error {
	var nobody identity.UUID
	return bus.Publish(classSubject(realm, node, Control, nobody.String()), "", slices.Concat([]byte{signalTag}, nobody[:], []byte(`{"reset":true}`)))
}

// reset closes all connections, takes back all proposals, and accepts no new connection for some seconds. The port's mu
// must be held.
func (d *direct) reset() {
	t := d.port.table
	t.directFrom = time.Now().Add(directDialTimeout + handshakeTimeout + time.Second) // That ends the handshakes under way.
	for _, p := range t.peers {
		p.direct.ticket = nil
		if c := t.detach(time.Now(), p); c != nil {
			p.direct.closedID = c.id // Its end is no sign of death.
			c.shutdown()
		}
	}
}
