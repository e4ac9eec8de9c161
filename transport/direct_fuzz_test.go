package transport

import (
	"bytes"
	"crypto/hmac"
	"encoding/binary"
	"encoding/json"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// The two nodes of the fuzz tests, and the ticket of their proposal.
var (
	fuzzSelf, fuzzPeer = identity.UUID{1}, identity.UUID{2}
	fuzzTicket         = []byte("ticket")
)

// A fuzzReceiver checks who has sent what a port receives.
type fuzzReceiver struct{ *testing.T }

func (r fuzzReceiver) Receive(from identity.UUID, class Class, _ []byte) {
	if from != fuzzPeer || class > Data {
		r.Errorf("a frame of class %d came from %v", class, from)
	}
}
func (fuzzReceiver) Unreachable(identity.UUID) {}
func (fuzzReceiver) Lost(identity.UUID, error) {}

// fuzzConn returns a port that has made a proposal to fuzzPeer, and a direct connection that reads from input. It has no
// socket, and the port has no slot for dialing, so no input can make it connect anywhere.
func fuzzConn(t *testing.T, input io.Reader, prover Prover) (d *direct, r *directConn, written *bytes.Buffer) {
	bus := NewMemory().Attach()
	p, err := Listen(bus, "", fuzzSelf, fuzzReceiver{t})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = p.Close(), bus.Close() })
	d = &direct{cfg: DirectConfig{Prover: prover}, port: p, closing: t.Context(), close: func() {}, listen: func() (string, error) { return "", nil }}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.direct, p.table.add(fuzzPeer).direct.ticket = d, fuzzTicket
	written = new(bytes.Buffer)
	s := &socket{isBuffered: true, writeNow: func(b []byte) int { n, _ := written.Write(b); return n }}
	return d, &directConn{tcp: s, stream: fuzzStream{s, input}}, written
}

// A fuzzStream writes to a socket, and reads from input.
type fuzzStream struct {
	*socket
	input io.Reader
}

func (s fuzzStream) Read(data []byte) (int, error) { return s.input.Read(data) }

func directMessage(kind byte, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data))), data...)
}

// A direct connection reads up to the first message that is no batch, however the bytes are split. It is broken unless
// that message is complete.
func FuzzDirectConn_framing(f *testing.F) {
	for _, h := range headers() {
		h.sender = fuzzPeer
		batch := h.append(nil)
		f.Add(slices.Concat(directMessage(byte(Control), batch), directMessage(byte(Data), appendFrame(batch, nil, []byte("frame"))), directMessage(kindBye, nil)), false)
	}
	for _, text := range []string{`{"closed":7}`, `{"offer":{"ticket":"AAAA","at":{"addr":"","place":""}}}`, "\x01\x02"} {
		f.Add(directMessage(byte(Control), slices.Concat([]byte{signalTag}, fuzzPeer[:], []byte(text))), true)
	}
	f.Add([]byte("\x01\x04\x00\x00\x00short"), false)
	f.Fuzz(func(t *testing.T, stream []byte, byByte bool) {
		wantBroken := true
		for rest := stream; wantBroken && len(rest) >= messageHeader; {
			size := uint64(binary.BigEndian.Uint32(rest[1:]))
			if size > uint64(len(rest)-messageHeader) {
				break
			}
			wantBroken, rest = Class(rest[0]) <= Data, rest[messageHeader+size:]
		}
		var input io.Reader = bytes.NewReader(stream)
		if byByte {
			input = iotest.OneByteReader(input)
		}
		d, r, _ := fuzzConn(t, input, nil)
		d.port.mu.Lock()
		r.peer = d.port.table.peers[fuzzPeer]
		d.port.mu.Unlock()
		if isBroken := r.readLoop(d.port); isBroken != wantBroken {
			t.Errorf("broken is %v, want %v", isBroken, wantBroken)
		}
	})
}

// A header alone does not make a node allocate the size that it claims.
func TestDirectConn_memoryFollowsWhatHasArrived(t *testing.T) {
	head := make([]byte, messageHeader)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, err := readMessage(bytes.NewReader([]byte("\x01\x04\x00\x00\x00short")), head, maxDirectMessage)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > maxDirectMessage/4 {
		t.Errorf("10 bytes took %d of memory, with the error %v", used, err)
	}
	large := bytes.Repeat([]byte("0123456"), 1<<20)
	from := bytes.NewReader(append(directMessage(byte(Data), large), "next"...))
	if _, data, err := readMessage(from, head, maxDirectMessage); err != nil || !bytes.Equal(data, large) || from.Len() != len("next") {
		t.Errorf("read %d of %d bytes and left %d: %v", len(data), len(large), from.Len(), err)
	}
}

// A handshake succeeds only with a hello of the invited node that has the seal of the ticket, and never
// without the cluster's key if there is one. A stranger who dials gets no answer, and does not use up the ticket.
func FuzzDirectConn_handshake(f *testing.F) {
	dir := filepath.Join(f.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		f.Fatal(err)
	}
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		f.Fatal(err)
	}
	login := ring.Login(keys.Node, "default", keys.NewNodeKey())
	genuine := handshake{ticket: fuzzTicket}
	seal := genuine.mac(genuine.challenge(fuzzPeer, fuzzSelf))
	proof, _ := login.Prove([]byte("another challenge"))
	for mode := range uint8(4) {
		for _, h := range []hello{{Node: fuzzPeer, Seal: seal}, {Node: fuzzPeer, Seal: seal, Proof: proof}, {Node: fuzzSelf, Seal: seal}, {Node: fuzzPeer}} {
			text, _ := json.Marshal(h)
			f.Add(directMessage(kindHello, text), mode)
			f.Add(directMessage(kindBye, text), mode)
		}
	}
	f.Fuzz(func(t *testing.T, stream []byte, mode uint8) {
		hasDialed, hasKeys := mode&1 != 0, mode&2 != 0
		var prover Prover
		if hasKeys {
			prover = login
		}
		input := bytes.NewReader(stream)
		d, r, written := fuzzConn(t, input, prover)
		invited := d.port.table.peers[fuzzPeer]
		var ticket []byte
		if hasDialed {
			r.peer, ticket = invited, fuzzTicket
		}
		err := d.runHandshake(r, false, ticket)
		read := stream[:len(stream)-input.Len()]
		if len(read) > messageHeader+maxSignalSize {
			t.Errorf("it has read %d bytes of a stranger", len(read))
		}
		if err != nil {
			if !hasDialed && (written.Len() > 0 || r.peer != nil || invited.direct.ticket == nil) {
				t.Errorf("after %v: answered %q, peer %v, ticket %q", err, written, r.peer, invited.direct.ticket)
			}
			return
		}
		var theirs hello
		err = json.Unmarshal(read[messageHeader:], &theirs)
		if err != nil || hasKeys || read[0] != kindHello || theirs.Node != fuzzPeer || !hmac.Equal(theirs.Seal, seal) || r.peer != invited {
			t.Errorf("accepted %q", read)
		}
	})
}
