package daemon

import (
	"encoding/json"
	"net"
	"net/netip"
	"testing"
)

// The test only computes the addresses. It must not probe them.
func FuzzPorts_changeOnlyInAnUnspecifiedHost(f *testing.F) {
	seed, _ := json.Marshal(ports{NATS: "0.0.0.0:4222", Route: "b.example:6222", Ring: "[::]:7947"})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var p ports
		if json.Unmarshal(data, &p) != nil {
			return
		}
		for _, addr := range []string{p.NATS, p.Route, p.Ring} {
			got := withMemberHost("a.example:7946", addr)
			if at, err := netip.ParseAddrPort(got); err == nil && at.Addr().IsUnspecified() {
				t.Errorf("%q still names no host", got)
			}
			host, port, _ := net.SplitHostPort(addr)
			if got != addr && (got != "a.example:"+port || !net.ParseIP(host).IsUnspecified()) {
				t.Errorf("%q has become %q", addr, got)
			}
		}
	})
}
