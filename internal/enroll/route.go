package enroll

import (
	"bufio"
	"cmp"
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

	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// This file finds the way to a server, and to its NATS (E7).

// The paths at which the API port has the other parts of its server.
const (
	PathGateway = "/gateway"
	PathNATS    = Path + "/nats" // A tunnel.
	PathNode    = Path + "/node" // A tunnel for a direct connection to the server's own node.
)

const (
	// probeTimeout is how long the port of NATS may take to accept a connection. A firewall often gives no answer.
	probeTimeout = 2 * time.Second
	maxGreeting  = 1 << 20
)

// ClientAt returns the client of a person or a machine for one of the results of [ParseAddresses].
func ClientAt(addr string, pin Pin) Client {
	c := Client{Addr: addr, Pin: pin, MayBeFronted: true, isGuess: issuer.IsHost(addr)}
	if c.isGuess {
		c.Addr = net.JoinHostPort(addr, httpsPort)
	}
	return c
}

// Clients returns a client for each of addrs, and then those that the proxy of $HTTPS_PROXY would carry.
func Clients(addrs []string, pin Pin) (all []Client) {
	for _, addr := range addrs {
		all = append(all, ClientAt(addr, pin))
	}
	for _, c := range all[:len(addrs)] {
		if proxyFor(c.Addr) != nil {
			c.Proxy = http.ProxyFromEnvironment
			all = append(all, c)
		}
	}
	return all
}

// proxyFor returns the proxy of $HTTPS_PROXY if that would carry requests to addr, or else nil.
func proxyFor(addr string) *url.URL {
	host, _ := cutPath(addr)
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: host}})
	return proxy
}

// Choose returns the first of clients that reaches a server of the cluster. Otherwise it returns the error of the first at
// which something else answers, or else the errors of all.
func Choose(ctx context.Context, clients []Client) (Client, error) {
	if len(clients) == 1 { // Its first request says the same.
		return clients[0], nil
	}
	var stranger, failures error
	for _, c := range clients {
		switch err := c.probe(ctx); {
		case errors.Is(err, ErrFalseServer), errors.Is(err, ErrNoEnrolling):
			stranger = cmp.Or(stranger, err)
		case !errors.Is(err, ErrUnreachable):
			return c, nil
		case failures == nil:
			failures = err
		default:
			failures = fmt.Errorf("%w; %w", failures, err)
		}
	}
	return Client{}, cmp.Or(stranger, failures)
}

// probe asks for the cluster at c.Addr. Another service at a guessed port counts as no answer, or a machine would give up
// on a server that restarts beside a web site.
func (c Client) probe(ctx context.Context) error {
	if !c.isGuess {
		_, err := c.Info(ctx)
		return err
	}
	// To the HTTP trace in ctx, any handshake would prove that the address is right.
	untraced, stop := context.WithCancel(context.Background())
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	_, err := c.Info(untraced) //nolint:contextcheck // It ends with ctx.
	p, isProblem := errors.AsType[*webcore.Problem](err)
	isOurs := isProblem && strings.HasPrefix(p.Type, "urn:tandem:")
	if err == nil || isOurs || errors.Is(err, ErrUnreachable) {
		return err
	}
	return fmt.Errorf("%w as a server: %s", ErrUnreachable, err.Error())
}

// FindPeer returns the host:port at which another server reaches the one at addrs. If they lead to a proxy, that is the
// address which the server advertises, because no proxy may see the keys of the cluster (E1).
func FindPeer(ctx context.Context, addrs []string, pin Pin) (string, error) {
	c, err := Choose(ctx, Clients(addrs, pin)[:len(addrs)])
	if err != nil {
		return "", err
	}
	info, err := c.AwaitInfo(ctx)
	if _, path := cutPath(c.Addr); info.IsFronted || path != "" {
		return info.Advertised, err
	}
	return c.Addr, err
}

// A Route says how a machine reaches the server that its user has named.
type Route struct {
	Addr       string `json:"address"`            // As from [ParseAddress].
	IsProxied  bool   `json:"proxied,omitempty"`  // It leads through the proxy of $HTTPS_PROXY.
	IsTunneled bool   `json:"tunneled,omitempty"` // NATS takes it, too, because its own port cannot be used.
}

func (r Route) client(pin Pin) Client {
	c := Client{Addr: r.Addr, Pin: pin, MayBeFronted: true}
	if r.IsProxied {
		c.Proxy = http.ProxyFromEnvironment
	}
	return c
}

// tunnel returns the route of a tunnel to the NATS of the server of c.
func (c Client) tunnel() tunnel.Route {
	return tunnel.Route{URL: "wss://" + c.Addr + PathNATS, Transport: c.transport()}
}

// ToNodes returns the routes to [PathNode] for those of [Member.Tunnels].
func ToNodes(toNATS []tunnel.Route) (all []tunnel.Route) {
	for _, r := range toNATS {
		r.URL = strings.TrimSuffix(r.URL, PathNATS) + PathNode
		all = append(all, r)
	}
	return all
}

// FindNATS returns the route to the NATS of the server that has sent info: its own port, or else a tunnel. If neither
// works, the route comes with an error that matches [ErrUnreachable].
func (c Client) FindNATS(ctx context.Context, info *Info) (Route, error) {
	r, addr := Route{Addr: c.Addr, IsProxied: c.Proxy != nil}, info.Servers[0].At(info.Servers[0].NATS)
	if info.Port != PortAll {
		return r, CheckPort(ctx, addr, "the server's NATS")
	}
	closed := c.probeNATS(ctx, addr)
	if closed == nil {
		return r, nil
	}
	if err := c.tunnel().Check(ctx); err != nil {
		return r, fmt.Errorf("the server's NATS at %s: %w: %w; %w", addr, ErrUnreachable, closed, err)
	}
	r.IsTunneled = true
	return r, nil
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
