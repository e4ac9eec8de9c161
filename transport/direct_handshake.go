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
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A note is a message about a road. It goes by the bus, on the subject for control, where a broker
// checks its sender. It begins like a refusal, with a zero and the sender, and goes on with JSON.
// A note without fields asks whether anybody subscribes.
type signalMsg struct {
	Offer  *offer `json:"offer,omitempty"`
	Closed uint64 `json:"closed"` // The id of a road that the sender does not use any more.
}

// An offer invites a peer to connect.
type offer struct {
	Ticket []byte   `json:"ticket"` // A secret for one road.
	At     location `json:"at"`
}

// A location says where a node accepts roads.
type location struct {
	Addr  string `json:"addr"`
	Place string `json:"place"`
}

// place returns a text that is the same for processes that share a loopback interface.
func loopbackID() string {
	host, _ := os.Hostname() // Each of these may be missing.
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	network, _ := os.Readlink("/proc/self/ns/net")
	return fmt.Sprintf("%.12x", sha256.Sum256([]byte(host+string(boot)+network)))
}

func newTicket() []byte { return []byte(rand.Text()) }

// maxNote is how many bytes a note or a hello may have.
const maxSignalSize = 4 << 10

// tell sends a note. If it is lost, a timeout does its work.
func (d *direct) sendSignal(to *peer, n signalMsg, reply string) {
	text, _ := json.Marshal(n) // It cannot fail for these types.
	_ = d.port.bus.Publish(to.lanes[Control].subject, reply, slices.Concat([]byte{refusal}, d.port.self[:], text))
}

// receiveNote handles a message that may be a note, and reports whether it is one.
func (p *Port) receiveSignal(sender identity.UUID, data []byte) bool {
	var n signalMsg
	if len(data) > maxSignalSize || json.Unmarshal(data[batchPrefix-1:], &n) != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if from := p.table.peers[sender]; from != nil && p.direct != nil && !p.closed {
		p.direct.handleSignal(from, n)
		p.wakeWriter()
	}
	return true
}

// A hello is the first message on a road in each direction. The node that has dialed begins.
type hello struct {
	Node  identity.UUID `json:"node"`
	At    location      `json:"at"`
	Seal  []byte        `json:"seal"`  // Of the challenge, with the ticket: the node has got or made the offer.
	Proof []byte        `json:"proof"` // For the challenge: the node has its own key and the cluster's.
}

// A handshake is what both hellos of a road depend on.
type handshake struct {
	*direct
	conn    *directConn
	ticket  []byte
	binding []byte // Of the TLS session, so that nobody can pass a hello on to another one.
}

// shake proves both ends of c to each other. ticket is that of the offer if this node has dialed,
// and nil if the peer has.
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
	c.id = binary.BigEndian.Uint64(h.mac(nil))
	c.tcp.isBuffered = true
	return err
}

// encrypt puts TLS on the road. Nodes need no certificates that an authority has signed: the hellos
// prove who is at the other end of this very session.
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

// selfSigned returns the TLS of a listener, with a new key.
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

// challenge returns what from must answer. It differs for each direction and TLS session.
func (h *handshake) challenge(from, to identity.UUID) []byte {
	return slices.Concat([]byte("tandem road "), from[:], to[:], h.binding)
}

func (h *handshake) mac(challenge []byte) []byte {
	mac := hmac.New(sha256.New, h.ticket)
	_, _ = mac.Write(challenge) // It never fails.
	return mac.Sum(nil)
}

// say sends the hello of this node.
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

// check reads and checks the hello of the peer. If the peer has dialed, that says who it is.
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
	if from == nil || from.id != theirs.Node || len(h.ticket) == 0 || !hmac.Equal(theirs.Seal, h.mac(challenge)) {
		return errors.New("it does not have the ticket of the offer")
	}
	if h.conn.peer == nil {
		h.conn.peer, h.conn.peerAddr, from.direct.ticket = from, theirs.At, nil
	}
	return nil
}

// fail closes a road that somebody has dialed, and that has failed its handshake.
func (c *directConn) reject(d *direct, err error) {
	_ = c.tcp.Close()            // No batch was sent.
	if !errors.Is(err, io.EOF) { // That was only a knock.
		d.logFailure(identity.UUID{}, fmt.Errorf("from %v: %w", c.tcp.RemoteAddr(), err))
	}
}
