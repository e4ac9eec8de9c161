package transport

import (
	"bytes"
	"encoding/json"
	"net"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/link/reconnect"
)

const (
	// moveNotice is how long heartbeats take to tell peers and registrars of a move to another broker.
	moveNotice = time.Second
	// moveWindow is how long after its announcement a move may begin.
	moveWindow = 5 * time.Second
	// maxGreeting limits the bytes that are kept of a broker's first line.
	maxGreeting = 32 << 10
)

// reconnectCauses lets [NATS] embed the causes without exporting a field.
type reconnectCauses = reconnect.Causes

// announceMove keeps peers and registrars from taking the next end of the connection for a death. The caller must end
// it after the returned delay, and within moveWindow from now.
func (n *NATS) announceMove() time.Duration {
	reconnect.ExpectMove(&n.reconnectCauses, moveWindow)
	return moveNotice
}

// detectProxy records whether something stands between nc and its broker. A WebSocket always counts, because HTTP
// proxies pass the address of their client on.
func (n *NATS) detectProxy(nc *nats.Conn) {
	socket := n.socket.Load()
	socket.mu.Lock()
	port := socket.greeting.port
	socket.mu.Unlock()
	clientIP, _ := nc.GetClientIP() // It is nil if the broker does not say.
	isWebSocket := n.brokers.hasScheme("ws") || n.brokers.hasScheme("wss")
	reconnect.SetProxied(&n.reconnectCauses, isWebSocket || endsDiffer(socket.LocalAddr(), socket.RemoteAddr(), clientIP, port))
}

// endsDiffer reports whether a broker sees another connection than its client, whose socket has the addresses local and
// remote. clientIP and port are what the broker says of the client and of itself, or zero. The broker's host proves
// nothing, because it may have several.
func endsDiffer(local, remote net.Addr, clientIP net.IP, port int) bool {
	if from, ok := local.(*net.TCPAddr); ok && clientIP != nil && !clientIP.Equal(from.IP) {
		return true
	}
	to, ok := remote.(*net.TCPAddr)
	return ok && port != 0 && port != to.Port
}

// A greeting reads a broker's port from its first line, INFO, because nats.go does not pass that on.
type greeting struct {
	line   []byte
	isRead bool
	port   int // zero if it is unknown, as when TLS comes first
}

// add takes the next bytes from the broker.
func (g *greeting) add(data []byte) {
	if g.isRead {
		return
	}
	part, _, isWhole := bytes.Cut(data, []byte("\n"))
	g.line = append(g.line, part...)
	if !isWhole && len(g.line) < maxGreeting {
		return
	}
	var info struct {
		Port int `json:"port"`
	}
	_ = json.Unmarshal(bytes.TrimPrefix(g.line, []byte("INFO")), &info) // After an error, the port is unknown.
	*g = greeting{isRead: true, port: info.Port}
}
