//go:build linux

package e2e_test

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

var roads = flag.String("roads", "on", "direct connections in the tests with network namespaces: on, off, cut, one-sided or ipv6")

// Nodes accept roads on ports from firstRoadPort on, by which roadTable tells roads from all other
// traffic. A connection counts as used once it has had more packets than a handshake has.
const (
	firstRoadPort = 9000
	roadTable     = `table inet roads {
		counter used {}
		counter dropped {}
		chain road { ct packets > 30 counter name used; %s
		}
		chain input { type filter hook input priority 1; meta l4proto tcp ct original proto-dst 9000-9099 jump road; }
	}`
)

// roadRules has the rules of each mode for the packets that come to a host on a road.
var roadRules = map[string]string{
	"on": "", "off": "", "ipv6": "",
	// Every road breaks after 100 packets. A bit of the dialer's port says whether it is reset or falls silent.
	"cut": `tcp flags rst accept
		ct packets > 100 meta l4proto tcp ct original proto-src & 2 == 0 counter name dropped reject with tcp reset
		ct packets > 100 counter name dropped drop`,
	// Of two hosts, only the one with the lower address can connect. Mostly the other one tries first.
	"one-sided": "ct state new ip saddr > HOST counter name dropped drop",
}

// newRoadLab makes a lab whose nodes connect as -roads says. With ipv6, NATS and gossip use IPv6 as well.
func newRoadLab(t *testing.T, names ...string) *lab {
	t.Helper()
	if _, ok := roadRules[*roads]; !ok {
		t.Fatalf("-roads %s: no such mode", *roads)
	}
	l := newLab(t, names...)
	for _, h := range l.hosts {
		h.roadPort = firstRoadPort
		h.useInterface("eth0")
		rules := strings.ReplaceAll(roadRules[*roads], "HOST", h.ip)
		l.ip(fmt.Sprintf(roadTable, rules)+"\n", "", "netns exec "+h.ns()+" nft -f -")
	}
	return l
}

// useInterface moves the host's address to an interface, and makes it one of IPv6 if -roads says so.
func (h *host) useInterface(dev string) {
	h.lab.Helper()
	addr := h.ip + "/24"
	if *roads == "ipv6" {
		ip := strings.NewReplacer("10.77.0.", "fd77::", "[", "", "]", "").Replace(h.ip)
		h.ip, addr = "["+ip+"]", ip+"/64 nodad"
	}
	h.lab.ip("", "-n "+h.ns(), "addr flush dev eth0 scope global", "addr add "+addr+" dev "+dev, "link set "+dev+" up")
}

// roadEnv returns the environment that tells the host's next node where to accept roads.
func (h *host) roadEnv() []string {
	switch {
	case h.roadPort == 0:
		return nil
	case *roads == "off":
		return []string{"TANDEM_DIRECT=off"}
	}
	h.roadPort++
	return []string{fmt.Sprintf("TANDEM_DIRECT=%s:%d", h.ip, h.roadPort)}
}

var counter = regexp.MustCompile(`counter (\w+) {\s+packets (\d+)`)

// checkRoads waits until the kernel's counters show that the mode has taken effect.
func (l *lab) checkRoads() {
	l.Helper()
	packets := make(map[string]int)
	defer l.Logf("roads %s, packets: %v", *roads, packets)
	eventually(l.T, "the effect of -roads "+*roads, func() bool {
		clear(packets)
		for _, h := range l.hosts {
			out, err := exec.Command("ip", "netns", "exec", h.ns(), "nft", "list", "counters").CombinedOutput()
			if err != nil {
				l.Fatalf("nft list counters: %v\n%s", err, out)
			}
			for _, m := range counter.FindAllStringSubmatch(string(out), -1) {
				packets[m[1]] += number(l.T, m[2])
			}
		}
		return (packets["used"] > 0) == (*roads != "off") && (packets["dropped"] > 0) == (roadRules[*roads] != "")
	})
}
