package daemon

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/transport/broker"
)

// servePlain lets the HTTP server answer at Config.PlainHTTP, too.
func (r *registrar) servePlain() error {
	if r.cfg.PlainHTTP == "" {
		return nil
	}
	l, err := web.Listen(r.cfg.PlainHTTP)
	if err != nil {
		return &ListenError{PortHTTP, r.cfg.PlainHTTP, err}
	}
	// Log: The server answers at `url` without TLS. Only [its proxy](security.md#behind-a-proxy) should reach that port.
	r.cfg.Logger.Info("plain http", slog.String("url", "http://"+l.Addr().String()))
	r.wg.Go(func() { r.served <- r.http.Serve(web.ForProxy(l)) })
	return nil
}

// startBroker starts the embedded NATS server. It tries the ports first, to give a clear error if one is taken. A
// server on the loopback interface does not advertise an outside host, at which nobody could reach it.
func (r *registrar) startBroker(ctx context.Context) (*broker.Broker, error) {
	host, port, err := splitHostPort(r.cfg.NATSListen)
	if err == nil {
		err = address.CheckFree(r.cfg.NATSListen, "tcp")
	}
	if err != nil {
		return nil, &ListenError{PortNATS, r.cfg.NATSListen, err}
	}
	cfg := broker.Config{
		Host: host, Port: port, Name: r.cfg.Name,
		ClusterName: "tandem-" + r.cfg.Realm, ClusterPort: r.cfg.NATSClusterPort, Routes: r.cfg.NATSRoutes, Logger: r.cfg.Logger,
		Doorman: r.keys.doorman(), TLS: r.keys.tlsFiles().Server(), LinkTLS: r.keys.tlsFiles().Peer(), OwnUserOnly: r.cfg.OwnUserOnly,
	}
	if ip, err := netip.ParseAddr(host); err != nil || !ip.IsLoopback() {
		cfg.Advertise = r.cfg.Advertise
	}
	// Port 0 picks a free port, and needs no check.
	if cfg.ClusterPort != 0 {
		addr := net.JoinHostPort(host, strconv.Itoa(cfg.ClusterPort))
		if err := address.CheckFree(addr, "tcp"); err != nil {
			return nil, &ListenError{PortNATSCluster, addr, err}
		}
	}
	return broker.Start(ctx, cfg)
}

// route returns the address and ID of the embedded NATS server, which this registrar gossips so that others link to it.
// It returns "" if NATS is external.
func (r *registrar) route() string {
	if r.broker == nil {
		return ""
	}
	return routeOf(r.advertised(r.broker.ClusterAddr()), r.broker.ID())
}

// advertised replaces a wildcard host in addr, such as 0.0.0.0, by Config.Advertise, if that is set.
func (r *registrar) advertised(addr string) string {
	// withLoopbackHost changes only wildcard addresses, so it serves as the test for one.
	if _, port, err := net.SplitHostPort(addr); err == nil && withLoopbackHost(addr) != addr && r.cfg.Advertise != "" {
		addr = net.JoinHostPort(r.cfg.Advertise, port)
	}
	return addr
}

// splitHostPort returns the parts of a host:port. No host means all interfaces.
func splitHostPort(addr string) (host string, port int, err error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	if host == "" {
		host = "0.0.0.0"
	}
	port, err = net.LookupPort("tcp", service)
	return host, port, err
}

// withLoopbackHost replaces a wildcard host in addr, such as 0.0.0.0, by the loopback address, so that local clients
// can dial it. addr may have a scheme, which is kept.
func withLoopbackHost(addr string) string {
	scheme, rest, ok := strings.Cut(addr, "://")
	if !ok {
		scheme, rest = "", addr
	} else {
		scheme += "://"
	}
	at, err := netip.ParseAddrPort(rest)
	if err != nil || !at.Addr().IsUnspecified() {
		return addr
	}
	host := "127.0.0.1"
	if at.Addr().Is6() {
		host = "::1"
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(int(at.Port())))
}
