package transport

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A message on a direct connection consists of one byte for its kind, four bytes for its length, and its
// data. The kind of a batch is its class, 0 or 1.
const (
	messageHeader = 5

	kindHello = 2 // the data is a hello in JSON
	kindBye   = 3 // the sender is closing the connection on purpose
)

const (
	// maxDirectMessage is the highest max_payload that NATS allows, so every batch fits.
	maxDirectMessage = 64 << 20

	// maxPrealloc limits the memory allocated on the word of a message's header. The buffer of a larger
	// message grows as its data arrives.
	maxPrealloc = 2 << 20

	// maxBacklog limits the bytes that wait for the socket. It allows for the windows of both classes, and
	// for one resend of each.
	maxBacklog = 4 * maxWindow

	// directIdleTimeout is the interval of the check for idleness. A connection on which nothing was sent for
	// a whole interval is closed.
	directIdleTimeout = time.Minute
)

// A directConn is a TCP connection to one peer that bypasses the broker. Like a bus, it may lose messages
// that it has accepted. One goroutine runs readLoop, and another runs writeLoop.
type directConn struct {
	id       uint64 // the same at both ends; derived from the ticket
	peer     *peer
	peerAddr location // where the peer listens
	tcp      *socket
	stream   net.Conn // tcp, or the TLS connection on top of it

	// isReachable is set once this node has connected to peerAddr. Only then does a refused connection
	// suggest that the peer has died.
	isReachable atomic.Bool

	isUsed  atomic.Bool   // a message was sent since the last check for idleness
	isEnded atomic.Bool   // shutdown has been called
	closed  chan struct{} // closed after readLoop has returned

	mu      sync.Mutex // guards message, and serializes writes
	message []byte     // a buffer that send reuses
}

// newDirectConn takes a TCP connection or a tunnel. A tunnel cannot write without waiting, so writeLoop does all its writes.
func newDirectConn(conn net.Conn) *directConn {
	s := &socket{Conn: conn, writeNow: func([]byte) int { return 0 }, needsFlush: make(chan struct{}, 1)}
	if tcp, ok := conn.(*net.TCPConn); ok {
		s.writeNow = writeNow(tcp)
	}
	return &directConn{tcp: s, stream: s, closed: make(chan struct{})}
}

// send writes one message, and those that sendLater has held back. After the handshake, it never blocks.
func (c *directConn) send(kind byte, data []byte) error {
	return cmp.Or(c.write(kind, data), c.tcp.release(0))
}

// sendLater writes a message that another one follows at once. They may then share a system call. The caller must call
// send or sendHeld next.
func (c *directConn) sendLater(kind byte, data []byte) error {
	c.tcp.hold()
	return cmp.Or(c.write(kind, data), c.tcp.release(maxHeld))
}

// sendHeld writes the messages that sendLater has held back. If that fails, it ends the connection, and the bus resends
// them.
func (c *directConn) sendHeld() {
	if c.tcp.release(0) != nil {
		c.shutdown()
	}
}

// write passes one message to the stream.
func (c *directConn) write(kind byte, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isUsed.Store(true)
	message := append(binary.BigEndian.AppendUint32(append(c.message[:0], kind), uint32(len(data))), data...)
	if cap(message) <= 2*batchSize { // Do not hold on to the buffer of a large frame.
		c.message = message
	}
	_, err := c.stream.Write(message)
	return err
}

// fullBatches has memory for batches that are about full, such as those with the parts of a large value.
var fullBatches = sync.Pool{New: func() any { return new([batchSize]byte) }}

var errNotANode = errors.New("what it sends is not a message of a node")

// readMessage reads the next message, and fails if its data exceeds limit bytes. head is a buffer of
// messageHeader bytes.
func readMessage(from io.Reader, head []byte, limit uint32) (kind byte, data []byte, err error) {
	if _, err := io.ReadFull(from, head); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if size > limit {
		return 0, nil, errNotANode
	}
	if size > batchSize*3/4 && size <= batchSize {
		data = fullBatches.Get().(*[batchSize]byte)[:size]
	} else {
		data = make([]byte, min(size, maxPrealloc))
	}
	_, err = io.ReadFull(from, data)
	for have := len(data); err == nil && have < int(size); have = len(data) {
		data = append(data, make([]byte, min(int(size)-have, have))...)
		_, err = io.ReadFull(from, data[have:])
	}
	return head[0], data, err
}

// readLoop passes incoming batches to p until the connection ends. It reports whether the connection broke,
// that is, whether it ended without a shutdown by either node.
func (c *directConn) readLoop(p *Port) (isBroken bool) {
	from, head := bufio.NewReaderSize(c.stream, 16<<10), make([]byte, messageHeader)
	for {
		kind, data, err := readMessage(from, head, maxDirectMessage)
		if err != nil || Class(kind) > Data { // Any other kind, such as kindBye, ends the connection in order.
			return err != nil && !c.isEnded.Load()
		}
		isReusable := cap(data) == batchSize && p.isCopied(c.peer.id, data)
		p.receiveFrom(c.peer.id, Class(kind), data)
		if isReusable {
			fullBatches.Put((*[batchSize]byte)(data[:batchSize]))
		}
	}
}

// writeLoop flushes the socket's backlog until the connection is closed or a write fails. It also shuts down
// an idle connection.
func (c *directConn) writeLoop() {
	idle := time.NewTicker(directIdleTimeout)
	defer idle.Stop()
	for {
		select {
		case <-c.tcp.needsFlush:
			if c.tcp.flush() != nil {
				// Give the reader a moment, because the peer's last messages may still be unread.
				if !c.isEnded.Load() {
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

// shutdown tells the peer that this node is done with the connection, and makes readLoop and writeLoop
// return. It never blocks, and may be called more than once.
func (c *directConn) shutdown() {
	if !c.isEnded.Swap(true) {
		_ = c.send(kindBye, nil) // If this is lost, a signalMsg on the bus tells the peer.
		// A deadline in the past interrupts blocked reads and writes.
		_ = c.tcp.SetDeadline(time.Unix(1, 0))
	}
}

// close closes the socket and stops writeLoop. It is called once, after readLoop has returned.
func (c *directConn) close() {
	_ = c.tcp.Close() // Batches that have not arrived are resent over the bus.
	close(c.closed)
}
