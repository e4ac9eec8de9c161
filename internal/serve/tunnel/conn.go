package tunnel

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/coder/websocket"
)

// A conn is one end of a tunnel. It takes its deadlines and addresses from the TCP connection below it. After a timeout,
// it can only be closed.
type conn struct {
	net.Conn // The messages of socket.
	socket   *websocket.Conn
	tcp      net.Conn
}

// newConn returns the end of the tunnel in socket, which runs on carrier.
func newConn(socket *websocket.Conn, carrier net.Conn) *conn {
	for {
		encrypted, ok := carrier.(*tls.Conn)
		if !ok {
			return &conn{websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket, carrier}
		}
		carrier = encrypted.NetConn()
	}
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
