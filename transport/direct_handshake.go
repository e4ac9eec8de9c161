package transport

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A signalMsg sets up or ends a direct connection, or describes the sender's bus. On the bus it takes the control
// subject, where a broker checks its sender.
// It begins with signalTag and the sender's uuid; JSON follows.
// An empty signalMsg only tests whether the peer has a subscription.
type signalMsg struct {
	Proposal *proposal `json:"offer,omitempty"`
	Closed   uint64    `json:"closed"`          // the id of a connection that the sender no longer uses
	Reset    bool      `json:"reset,omitempty"` // see [ResetDirect]
	// MayReconnect says that the sender may lose its connection and live.
	MayReconnect *bool `json:"reconnects,omitempty"`
}

// encode returns n as a message of sender.
func (n signalMsg) encode(sender identity.UUID) []byte {
	text, _ := json.Marshal(n) // It cannot fail for these types.
	return slices.Concat([]byte{signalTag}, sender[:], text)
}

// A proposal asks a peer to connect.
type proposal struct {
	Ticket []byte   `json:"ticket"` // a secret that is valid for one connection
	At     location `json:"at"`
	// HasTunnel says that the node also accepts tunnels.
	HasTunnel bool `json:"tunnel,omitempty"`
}

// A location says where a node accepts direct connections.
type location struct {
	Addr       string `json:"addr"`
	LoopbackID string `json:"place"` // the node's [address.LoopbackID]
	// IsForwarded says that Addr is not on the node's host. What refuses connections there may be a proxy.
	IsForwarded bool `json:"forwarded,omitempty"`
}

// newTicket returns the random secret of a proposal.
func newTicket() []byte { return []byte(rand.Text()) }

// maxSignalSize limits the size in bytes of a signalMsg or a hello.
const maxSignalSize = 4 << 10

// sendSignal publishes n for a peer. It ignores errors, because timeouts recover from a lost message. If reply is not
// empty and the peer has no subscription, the broker reports that on reply.
func (d *direct) sendSignal(to *peer, n signalMsg, reply string) {
	_ = d.port.bus.Publish(to.lanes[Control].subject, reply, n.encode(d.port.self))
}

// receiveSignal handles data if it is a signalMsg, and reports whether it is one. Unknown peers get no direct
// connection.
func (p *Port) receiveSignal(sender identity.UUID, data []byte) bool {
	var n signalMsg
	if len(data) > maxSignalSize || json.Unmarshal(data[batchPrefix-1:], &n) != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if n.MayReconnect != nil {
		p.table.recordNotice(time.Now(), sender, *n.MayReconnect)
	}
	if p.direct == nil || p.closed {
		return true
	}
	switch from := p.table.peers[sender]; {
	case n.Reset && sender == identity.UUID{}:
		p.direct.reset()
		p.wakeWriter()
	case from != nil:
		p.direct.handleSignal(from, n)
		p.wakeWriter()
	}
	return true
}

// A hello is the first message in each direction of a direct connection. The node that dialed sends first.
type hello struct {
	Node identity.UUID `json:"node"`
	At   location      `json:"at"`
	// Seal is an HMAC of the challenge, keyed with the ticket. It shows that the sender made or received the
	// proposal.
	Seal []byte `json:"seal"`
	// Proof is the Prover's answer to the challenge. It shows that the sender has its own key and the
	// cluster's.
	Proof []byte `json:"proof"`
}

// A handshake holds the state for authenticating one direct connection.
type handshake struct {
	*direct
	conn *directConn

	// ticket is the secret of the proposal. The accepting side looks it up when it reads the peer's hello.
	ticket []byte

	// binding identifies the TLS session, so that a man in the middle cannot relay a hello to another
	// session. It is nil without TLS.
	binding []byte
}

// runHandshake authenticates the two ends of c to each other, and derives the connection's id. ticket is that
// of the proposal if this node dialed, and nil if the peer did.
func (d *direct) runHandshake(c *directConn, encrypted bool, ticket []byte) (err error) {
	ctx, stop := context.WithTimeout(d.closing, handshakeTimeout)
	defer stop()
	defer context.AfterFunc(ctx, func() { _ = c.tcp.SetDeadline(time.Now()) })()
	h, dialed := handshake{direct: d, conn: c, ticket: ticket}, c.peer != nil
	if encrypted {
		err = h.encrypt(dialed)
	}
	if err == nil && dialed {
		err = h.sendHello()
	}
	if err == nil {
		err = h.readHello()
	}
	if err == nil && !dialed {
		err = h.sendHello()
	}
	c.id = binary.BigEndian.Uint64(h.mac(nil)) // Both ends have the ticket, and the id does not reveal it.
	c.tcp.isBuffered = true                    // From here on, a write must not block the port's writer.
	return err
}

// encrypt runs the TLS handshake. It does not verify certificates, because the hellos prove who is at the other end of
// this particular TLS session. The node that dialed is the client.
func (h *handshake) encrypt(dialed bool) error {
	conn := tls.Client(h.conn.tcp, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true})
	if !dialed {
		cfg, err := h.serverTLS()
		if err != nil {
			return err
		}
		conn = tls.Server(h.conn.tcp, cfg)
	}
	err := conn.Handshake()
	if err == nil {
		state := conn.ConnectionState()
		h.binding, err = state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32) // RFC 9266.
	}
	h.conn.stream = conn
	return err
}

// selfSigned returns a TLS configuration for the listener, with a new key and a self-signed certificate.
func selfSigned() (*tls.Config, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	cert, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}},
	}, err
}

// challenge returns the bytes that node from must sign in its hello. They differ for each direction and TLS
// session. The prefix is part of the protocol and must not change.
func (h *handshake) challenge(from, to identity.UUID) []byte {
	return slices.Concat([]byte("tandem road "), from[:], to[:], h.binding)
}

// mac returns the HMAC of challenge, keyed with the ticket.
func (h *handshake) mac(challenge []byte) []byte {
	mac := hmac.New(sha256.New, h.ticket)
	_, _ = mac.Write(challenge) // It never fails.
	return mac.Sum(nil)
}

// sendHello sends the hello of this node.
func (h *handshake) sendHello() (err error) {
	challenge := h.challenge(h.port.self, h.conn.peer.id)
	mine := hello{Node: h.port.self, At: h.ownLocation(), Seal: h.mac(challenge)}
	if h.cfg.Prover != nil {
		if mine.Proof, err = h.cfg.Prover.Prove(challenge); err != nil {
			return err
		}
	}
	text, _ := json.Marshal(mine) // It cannot fail for these types.
	return h.conn.send(kindHello, text)
}

// readHello reads and verifies the peer's hello. If the peer dialed, the hello also identifies it: readHello
// then sets the connection's peer, and uses up the ticket.
func (h *handshake) readHello() error {
	var theirs hello
	kind, text, err := readMessage(h.conn.stream, make([]byte, messageHeader), maxSignalSize)
	if err == nil && kind != kindHello {
		err = errNotANode
	}
	if err == nil {
		err = json.Unmarshal(text, &theirs)
	}
	if err != nil {
		return err
	}
	challenge := h.challenge(theirs.Node, h.port.self)
	if h.cfg.Prover != nil {
		if err := h.cfg.Prover.Verify(theirs.Node, challenge, theirs.Proof); err != nil {
			return err
		}
	}
	h.port.mu.Lock()
	defer h.port.mu.Unlock()
	from := h.conn.peer
	if invited := h.port.table.peers[theirs.Node]; from == nil && invited != nil {
		from, h.ticket = invited, invited.direct.ticket
	}
	isInvited := from != nil && from.id == theirs.Node && len(h.ticket) > 0
	if !isInvited || !hmac.Equal(theirs.Seal, h.mac(challenge)) {
		return errors.New("it does not have the ticket of the offer")
	}
	if h.conn.peer == nil { // The peer dialed. Clearing the ticket keeps it from being used twice.
		h.conn.peer = from
		h.conn.peerAddr = theirs.At
		from.direct.ticket = nil
	}
	return nil
}

// reject closes an incoming connection that has failed its handshake, and logs why.
func (c *directConn) reject(d *direct, err error) {
	_ = c.tcp.Close()            // No batch was sent.
	if !errors.Is(err, io.EOF) { // EOF means that a peer only probed the port.
		d.logFailure(identity.UUID{}, fmt.Errorf("from %v: %w", c.tcp.RemoteAddr(), err))
	}
}
