package discovery

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/address"
)

// advertiseTimeout is how long the second lookup of the advertised name may take.
const advertiseTimeout = 5 * time.Second

// advertisedIP returns the address to announce for c.Advertise, which resolves to resolved. bound is where the process
// listens, and is nil or unspecified for all interfaces.
//
// Debian and Ubuntu map the name of a machine to 127.0.1.1 on that machine. Others would reach themselves at that address,
// so it is replaced, unless the configuration asks for the loopback interface.
func (c GossipConfig) advertisedIP(resolved, bound net.IP, log *slog.Logger) string {
	name, _, _ := net.SplitHostPort(c.Advertise) // It was resolved.
	switch {
	case !resolved.IsLoopback() || bound.IsLoopback() || meansLoopback(name):
		return resolved.String()
	case bound != nil && !bound.IsUnspecified():
		return bound.String()
	}
	if other := c.otherAddress(name); other != "" {
		return other
	}
	addrs, _ := net.InterfaceAddrs() // Without any, only this machine can connect.
	own := ownAddress(addrs, true)
	if log != nil {
		// Log: `/etc/hosts` maps the name of `--advertise` to a loopback address, so the process announces `address`, one
		// of its machine. If the other servers cannot reach that, put the right one into `/etc/hosts`.
		log.Info("the advertised name is a loopback address here", slog.String("name", name), slog.String("address", own))
	}
	return own
}

// bindsOwnName reports whether the host of c.Bind is a name that only this machine maps to a loopback address,
// resolved. The process then listens on all interfaces, because others use the name, too. It reports false without
// keys, because that would let strangers in.
func (c GossipConfig) bindsOwnName(resolved net.IP) bool {
	name, _, _ := net.SplitHostPort(c.Bind) // It is empty for the default.
	isMachineName := name != "" && !meansLoopback(name)
	return c.Keys != nil && resolved.IsLoopback() && isMachineName
}

// meansLoopback reports whether host asks for the loopback interface on every machine.
func meansLoopback(host string) bool {
	return address.IsLoopback(host) || strings.HasSuffix(host, ".localhost")
}

// otherAddress returns an address of name that other machines can use, or "".
func (c GossipConfig) otherAddress(name string) string {
	ctx, stop := context.WithTimeout(context.Background(), advertiseTimeout)
	defer stop()
	lookup := c.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	all, _ := lookup(ctx, name) // After an error, the interfaces have an address.
	if i := slices.IndexFunc(all, func(text string) bool { return net.ParseIP(text).IsGlobalUnicast() }); i >= 0 {
		return all[i]
	}
	return ""
}
