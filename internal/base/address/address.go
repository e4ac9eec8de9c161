// Package address inspects the addresses of servers and removes user names, passwords and tokens from them.
// Credentials must not reach logs, errors or other nodes.
package address

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// IsLoopback reports whether addr, a host with or without a port, is a loopback address.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// LoopbackID returns a string that is equal for processes that share a loopback interface. It hashes the host
// name, the boot ID and the network namespace.
func LoopbackID() string {
	host, _ := os.Hostname() // Each of these may be missing.
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	network, _ := os.Readlink("/proc/self/ns/net")
	return fmt.Sprintf("%.12x", sha256.Sum256([]byte(host+string(boot)+network)))
}

// hidden replaces credentials.
const hidden = "xxxxx"

// scheme matches the scheme at the start of an address. It requires a separator before the scheme, because a password
// may contain "://".
var scheme = lazy.Regexp(`(^|[\s,"'(\[])[A-Za-z][\w+.-]*://`)

// Hide masks the credentials of all addresses in text, for display. It also handles addresses that do not parse, so
// it may mask too much.
func Hide(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		end := len(text) // One address cannot extend past the next scheme.
		if next := scheme().FindStringIndex(text); next != nil {
			end = next[1]
		}
		if at := strings.LastIndexByte(text[:end], '@'); at >= 0 {
			b.WriteString(hidden)
			b.WriteString(text[at:end])
		} else {
			b.WriteString(text[:end])
		}
		text = text[end:]
	}
	return b.String()
}

// Strip removes the credentials from a comma-separated list of addresses. The result can still be dialed.
func Strip(addresses string) string {
	all := strings.Split(addresses, ",")
	for i, one := range all {
		if end := strings.LastIndexByte(one, '@') + 1; end > 0 {
			begin := strings.LastIndexAny(one[:end], "/ ") + 1
			all[i] = one[:begin] + one[end:]
		}
	}
	return strings.Join(all, ",")
}
