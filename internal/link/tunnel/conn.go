package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/coder/websocket"
)

// A conn is one end of a tunnel. It takes its deadlines and addresses from the TCP connection below it. After a timeout,
// it can only be closed. One goroutine at a time may write.
type conn struct {
	net.Conn // The messages of socket.
	socket   *websocket.Conn
	tcp      net.Conn
	gatherer *gatherer // nil at the far end
}

// newConn returns the end of the tunnel in socket, which runs on carrier.
func newConn(socket *websocket.Conn, carrier net.Conn) *conn {
	c := &conn{Conn: websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket: socket}
	for c.tcp == nil {
		switch layer := carrier.(type) {
		case *tls.Conn:
			carrier = layer.NetConn()
		case *gatherer:
			c.gatherer, carrier = layer, layer.Conn
		default:
			c.tcp = carrier
		}
	}
	return c
}

// Write implements [net.Conn].
func (c *conn) Write(p []byte) (int, error) {
	if c.gatherer == nil {
		return c.Conn.Write(p)
	}
	c.gatherer.begin()
	n, err := c.Conn.Write(p)
	return n, cmp.Or(err, c.gatherer.end())
}

// Close implements [net.Conn]. It sends no farewell, because that would wait for a peer that may be gone.
func (c *conn) Close() error {
	err := c.tcp.Close()
	_ = c.socket.CloseNow() // It only frees buffers now.
	return err
}

// SetLinger is that of [net.TCPConn].
func (c *conn) SetLinger(seconds int) error {
	if tcp, ok := c.tcp.(*net.TCPConn); ok {
		return tcp.SetLinger(seconds)
	}
	return nil
}

// RemoteAddr implements [net.Conn].
func (c *conn) RemoteAddr() net.Addr { return c.tcp.RemoteAddr() }

// LocalAddr implements [net.Conn].
func (c *conn) LocalAddr() net.Addr { return c.tcp.LocalAddr() }

// SetDeadline implements [net.Conn].
func (c *conn) SetDeadline(t time.Time) error { return c.tcp.SetDeadline(t) }

// SetReadDeadline implements [net.Conn].
func (c *conn) SetReadDeadline(t time.Time) error { return c.tcp.SetReadDeadline(t) }

// SetWriteDeadline implements [net.Conn].
func (c *conn) SetWriteDeadline(t time.Time) error { return c.tcp.SetWriteDeadline(t) }
