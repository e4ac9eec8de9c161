package fabric

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/link/signpost"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

// lookupTimeout is how long OwnHost may take to resolve names.
const lookupTimeout = 2 * time.Second

// RetryPause is the time between two tries to connect to a server.
const RetryPause = time.Second

// OpenAtServer is Open for the cluster of a server, which it joins through that server's one port. ctx must have a deadline.
func OpenAtServer(ctx context.Context, r membership.Request) (*Fabric, error) {
	u, err := membership.Dial(ctx, r)
	if err != nil {
		return nil, err
	}
	f, err := Open(ctx, Config{Join: u.URLs, Keys: u.Keys, Realm: identity.DefaultRealm, Logger: r.Logger})
	if err != nil {
		return nil, errors.Join(err, u.Close())
	}
	f.Uplink = u
	return f, nil
}

// dialNATS connects to NATS. uplink may be nil. A refusal matches [fault.ErrDenied], and the lack of an answer
// [fault.ErrUnreachable].
func dialNATS(ctx context.Context, cfg transport.DialConfig, uplink *membership.Uplink) (*transport.NATS, error) {
	if uplink != nil {
		ctx = signpost.With(ctx, uplink.Post)
	}
	bus, err := transport.Dial(ctx, cfg)
	for uplink != nil && isOutOfDate(err) && sleep.For(ctx, RetryPause) == nil {
		bus, err = transport.Dial(ctx, cfg)
	}
	if errors.Is(err, transport.ErrRefused) && uplink != nil && uplink.RejoinIfExpired(ctx) {
		bus, err = transport.Dial(ctx, cfg)
	}
	switch {
	case err != nil && uplink != nil:
		return nil, uplink.Explain(ctx, err)
	case errors.Is(err, transport.ErrRefused), errors.As(err, new(x509.UnknownAuthorityError)):
		return nil, usererr.Mark(err, fault.ErrDenied)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, usererr.Mark(err, fault.ErrUnreachable)
	}
	return bus, err
}

// isOutOfDate reports whether a certificate is not valid by this machine's clock. After a power failure, that passes once
// the clocks of both sides are set.
func isOutOfDate(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// OwnHost returns the address from which this host reaches a server, or that of the loopback interface if it needs no other.
func (f *Fabric) OwnHost(ctx context.Context) string {
	ctx, stop := context.WithTimeout(ctx, lookupTimeout)
	defer stop()
	for _, host := range f.hops() {
		conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(host, "9")) // It only chooses a route.
		if err != nil {
			continue
		}
		own := conn.LocalAddr().(*net.UDPAddr).IP
		_ = conn.Close() // Nothing was sent.
		if own.IsGlobalUnicast() {
			return own.String()
		}
	}
	return "127.0.0.1"
}

// hops returns the hosts that this process dials to reach its cluster.
func (f *Fabric) hops() (hosts []string) {
	if f.Uplink != nil {
		return f.Uplink.Hops
	}
	for one := range strings.SplitSeq(f.Join, ",") {
		if one = strings.TrimSpace(one); !strings.Contains(one, "://") {
			one = "nats://" + one
		}
		if u, err := url.Parse(one); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}
	return hosts
}
