package enroll

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/tunnel"
)

// This file finds the way to a server, and to its NATS (E7).

// The paths at which the API port has the other parts of its server.
const (
	PathGateway = "/gateway"
	PathNATS    = Path + "/nats" // A tunnel.
)

const (
	// probeTimeout is how long the port of NATS may take to accept a connection. A firewall often gives no answer.
	probeTimeout = 2 * time.Second
	maxGreeting  = 1 << 20
)

// ParseAddresses is [ParseAddress], but also returns the port 443 for a URL that has no port.
func ParseAddresses(text string) ([]string, error) {
	addr, err := ParseAddress(text)
	if err != nil {
		return nil, err
	}
	if u, err := url.Parse(strings.TrimSpace(text)); err == nil && u.Scheme == "https" && u.Port() == "" {
		host, _, _ := net.SplitHostPort(addr) // ParseAddress has joined them.
		return []string{addr, net.JoinHostPort(host, "443")}, nil
	}
	return []string{addr}, nil
}

// Routes returns a client for each of addrs, and then those that the proxy of $HTTPS_PROXY would carry.
func Routes(addrs []string, pin Pin) (all []Client) {
	for _, addr := range addrs {
		all = append(all, Client{Addr: addr, Pin: pin, MayBeFronted: true})
	}
	for _, c := range all[:len(addrs)] {
		if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: c.Addr}}); proxy != nil {
			c.Proxy = http.ProxyFromEnvironment
			all = append(all, c)
		}
	}
	return all
}

// Choose returns the first of routes at which something answers. If there is none, it returns the errors of all.
func Choose(ctx context.Context, routes []Client) (Client, error) {
	if len(routes) == 1 { // Its first request says the same.
		return routes[0], nil
	}
	var failures error
	for _, c := range routes {
		_, err := c.Info(ctx)
		if !errors.Is(err, ErrUnreachable) {
			return c, nil
		}
		if failures != nil {
			err = fmt.Errorf("%w; %w", failures, err)
		}
		failures = err
	}
	return Client{}, failures
}

// A Tunnel says how a machine reaches NATS through the API port of a server.
type Tunnel struct {
	Addr      string `json:"address"`           // host:port, as the user has given it.
	IsProxied bool   `json:"proxied,omitempty"` // It is reached through the proxy of $HTTPS_PROXY.
}

func (t Tunnel) client(pin Pin) Client {
	c := Client{Addr: t.Addr, Pin: pin, MayBeFronted: true}
	if t.IsProxied {
		c.Proxy = http.ProxyFromEnvironment
	}
	return c
}

func (c Client) tunnel() tunnel.Route {
	return tunnel.Route{URL: "wss://" + c.Addr + PathNATS, Transport: c.transport()}
}

// FindNATS returns the tunnel to the NATS of the server that has sent info, or nil if its own port can be used. If neither
// works, the error matches [ErrUnreachable].
func (c Client) FindNATS(ctx context.Context, info *Info) (*Tunnel, error) {
	addr := info.Servers[0].At(info.Servers[0].NATS)
	if info.Port != PortAll {
		return nil, CheckPort(ctx, addr, "the server's NATS")
	}
	closed := c.probeNATS(ctx, addr)
	if closed == nil {
		return nil, nil
	}
	if err := c.tunnel().Check(ctx); err != nil {
		return nil, fmt.Errorf("the server's NATS at %s: %w: %w; %w", addr, ErrUnreachable, closed, err)
	}
	return &Tunnel{Addr: c.Addr, IsProxied: c.Proxy != nil}, nil
}

// probeNATS returns an error unless the NATS at addr is one of the cluster. Behind a forwarded port, addr may lead to
// any other.
func (c Client) probeNATS(ctx context.Context, addr string) error {
	ctx, stop := context.WithTimeout(ctx, connectTimeout)
	defer stop()
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // Nothing was sent.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := bufio.NewReader(io.LimitReader(conn, maxGreeting)).ReadBytes('\n'); err != nil { // TLS follows the greeting.
		return err
	}
	return tls.Client(conn, Client{Pin: c.Pin}.tlsConfig()).HandshakeContext(ctx)
}
