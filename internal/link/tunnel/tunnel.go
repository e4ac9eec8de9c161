// Package tunnel carries TCP connections in WebSockets, which pass through proxies for HTTPS.
//
// A tunnel adds no rights and no secrecy. It leads to one port or one node, whose own protocol must encrypt and
// authenticate. So a proxy that ends the outer TLS learns nothing.
package tunnel

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// dialTimeout is how long the other end may take to accept a connection.
	dialTimeout = 10 * time.Second
	// writeTimeout is how long either side may take no data. The protocol inside notices a dead peer sooner.
	writeTimeout = time.Minute
)

// relay copies in both directions until one of them ends, or ctx is done. It closes both connections.
func relay(ctx context.Context, framed, plain net.Conn) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, ends := range [...][2]net.Conn{{framed, plain}, {plain, framed}} {
		wg.Go(func() {
			defer stop()
			_, _ = io.Copy(limitedWriter{ends[0]}, ends[1]) // Any end ends both.
		})
	}
	<-ctx.Done()
	_ = framed.Close() // Each side sees the end of its connection.
	_ = plain.Close()
}

// A limitedWriter gives each write a deadline.
type limitedWriter struct{ conn net.Conn }

// Write implements [io.Writer].
func (w limitedWriter) Write(p []byte) (int, error) {
	if err := w.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return w.conn.Write(p)
}
