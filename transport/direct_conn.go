package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A message on a road has a byte for its kind, four for its length, and its data. The kind of a
// batch is its class.
const (
	messageHeader = 5

	kindHello = 2
	kindBye   = 3 // The sender closes the road on purpose.
)

const (
	maxDirectMessage  = 64 << 20      // The highest max_payload that NATS allows.
	maxPrealloc       = 2 << 20       // A larger message gets its memory as it arrives, not because its header says so.
	maxBacklog        = 4 * maxWindow // Bytes that wait for the socket: both windows, and each once more.
	directIdleTimeout = time.Minute   // A road that has carried nothing for so long is closed, within as long again.
)

// A road is a connection with one peer. Like a bus, it may lose what it has accepted. It has one
// goroutine that reads, and one that writes what the socket did not take at once.
type directConn struct {
	id       uint64 // The same at both ends.
	peer     *peer
	peerAddr location // Where the peer listens.
	tcp      *socket
	stream   net.Conn // tcp, or TLS on it.

	isReachable atomic.Bool // This node has connected to at before, so a refusal there is news.
	isUsed      atomic.Bool // Since the writer has last looked.
	isEnded     atomic.Bool // This node has ended it on purpose.
	closed      chan struct{}

	mu      sync.Mutex // Guards message, and the order of writes.
	message []byte
}

func newDirectConn(tcp *net.TCPConn) *directConn {
	s := &socket{TCPConn: tcp, read: readQuietly(tcp), writeNow: writeNow(tcp), needsFlush: make(chan struct{}, 1)}
	return &directConn{tcp: s, stream: s, closed: make(chan struct{})}
}

// send sends a message. After the handshake it never waits.
func (c *directConn) send(kind byte, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isUsed.Store(true)
	message := append(binary.BigEndian.AppendUint32(append(c.message[:0], kind), uint32(len(data))), data...)
	if cap(message) <= 2*batchSize {
		c.message = message
	}
	_, err := c.stream.Write(message)
	return err
}

var errNotANode = errors.New("what it sends is not a message of a node")

// readMessage returns the next message, which may have limit bytes. head has room for its header.
func readMessage(from io.Reader, head []byte, limit uint32) (kind byte, data []byte, err error) {
	if _, err := io.ReadFull(from, head); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if size > limit {
		return 0, nil, errNotANode
	}
	data = make([]byte, min(size, maxPrealloc))
	_, err = io.ReadFull(from, data)
	for have := len(data); err == nil && have < int(size); have = len(data) {
		data = append(data, make([]byte, min(int(size)-have, have))...)
		_, err = io.ReadFull(from, data[have:])
	}
	return head[0], data, err
}

// read gives p the batches that arrive. It reports whether the road has ended although neither node
// has said so.
func (c *directConn) readLoop(p *Port) (isBroken bool) {
	from, head := bufio.NewReaderSize(c.stream, 16<<10), make([]byte, messageHeader)
	for {
		kind, data, err := readMessage(from, head, maxDirectMessage)
		if err != nil || Class(kind) > Data {
			return err != nil && !c.isEnded.Load()
		}
		p.receiveFrom(c.peer.id, Class(kind), data)
	}
}

// write writes what waits for the socket, until the road is closed, idle, or cannot be written to.
func (c *directConn) writeLoop() {
	idle := time.NewTicker(directIdleTimeout)
	defer idle.Stop()
	for {
		select {
		case <-c.tcp.needsFlush:
			if c.tcp.flush() != nil {
				if !c.isEnded.Load() { // The reader may still find the peer's last words.
					_ = c.tcp.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
				}
				return
			}
		case <-idle.C:
			if !c.isUsed.Swap(false) {
				c.shutdown()
			}
		case <-c.closed:
			return
		}
	}
}

// end tells the peer that this node is done with the road, and makes its goroutines return. It never waits.
func (c *directConn) shutdown() {
	if !c.isEnded.Swap(true) {
		_ = c.send(kindBye, nil) // A note says the same.
		_ = c.tcp.SetDeadline(time.Unix(1, 0))
	}
}

// close is called once, when the reader has returned.
func (c *directConn) close() {
	_ = c.tcp.Close() // The bus carries what has not arrived.
	close(c.closed)
}

// A socket is a connection whose Write never waits. A port has one writer for all peers, so a peer
// that does not read must not hold it up.
type socket struct {
	*net.TCPConn
	read       func([]byte) (int, error)
	writeNow   func([]byte) int // Writes as much as the kernel takes at once.
	isBuffered bool             // False during the handshake, when Write waits as usual.
	needsFlush chan struct{}    // Gets a token when there is something to flush.

	mu      sync.Mutex // Guards what follows, and writeNow.
	backlog []byte
	waiting int // Bytes of backlog, and of what flush is writing.
}

var errBacklog = errors.New("the peer does not read")

// Read implements [io.Reader].
func (s *socket) Read(data []byte) (int, error) { return s.read(data) }

// Write implements [io.Writer]. Errors of the connection show in flush.
func (s *socket) Write(data []byte) (int, error) {
	if !s.isBuffered {
		return s.TCPConn.Write(data)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := data
	switch {
	case s.waiting == 0:
		rest = rest[s.writeNow(rest):]
	case s.waiting > maxBacklog:
		return 0, errBacklog
	}
	if len(rest) > 0 {
		s.backlog = append(s.backlog, rest...)
		s.waiting += len(rest)
		select {
		case s.needsFlush <- struct{}{}:
		default: // The last token is still there.
		}
	}
	return len(data), nil
}

// flush writes the backlog. A deadline ends its wait when the port gives up the road.
func (s *socket) flush() error {
	s.mu.Lock()
	data := s.backlog
	s.backlog = nil
	s.mu.Unlock()
	n, err := s.TCPConn.Write(data)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting -= n
	return err
}
