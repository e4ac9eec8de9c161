//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Eight nodes fill the link of a ninth, which carries 100 Mbit/s, with large calls. Nobody takes
// anybody for dead, cancels arrive, and next to nothing is sent twice. The log says how soon they arrive.
func TestLongNetns_H02_busyLink(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l := newDirectLab(t, "r1", "sleeper", "callers")
	r1 := l.hosts[0]
	far := l.hosts[1]
	callers := l.hosts[2]
	far.narrow("100mbit")
	url := "nats://" + r1.ip + ":4222"
	r1.start("registrar", "serve", "--insecure", "--http", "127.0.0.1:8400", "--nats-listen", r1.ip+":4222")
	testkit.Eventually(t, "the registrar is ready", func() bool { status, _, err := r1.get("/readyz"); return err == nil && status == 200 })
	far.start("peer", "--join", url, "--name", "far", "--actor", "sleeper").prints(1, `"ready"`)
	before := far.received()
	var peers []*program
	for i := range 8 {
		peers = append(peers, callers.start("peer", "--join", url, "--name", fmt.Sprintf("caller-%d", i), "--flood", "15s"))
	}
	calls := 0
	var took []int64
	for _, p := range peers {
		p.prints(1, `"task":"flood"`)
		for _, line := range p.printed() {
			var e struct {
				Task, Err string
				Calls     int
				Took      int64
			}
			if json.Unmarshal([]byte(line), &e) != nil {
				continue
			}
			if e.Err != "" {
				t.Errorf("%s: %s", e.Task, e.Err)
			}
			calls += e.Calls
			if e.Task == "canceled" {
				took = append(took, e.Took)
			}
		}
	}
	carried, needed := far.received()-before, calls*900_000
	if calls == 0 || len(took) == 0 {
		t.Fatalf("%d calls and %d cancels", calls, len(took))
	}
	l.checkDirect()
	slices.Sort(took)
	t.Logf("%d calls, with %.1f %% more bytes than their arguments have; %d cancels, half of them in %d ms, 99 %% in %d ms",
		calls, 100*float64(carried-needed)/float64(needed), len(took), took[len(took)/2], took[len(took)*99/100])
	if carried > needed+needed/20 {
		t.Errorf("%d bytes came for arguments of %d", carried, needed)
	}
}

// narrow makes the link to the host carry no more than rate.
func (h *host) narrow(rate string) {
	h.lab.Helper()
	port := fmt.Sprintf("v%d", slices.Index(h.lab.hosts, h))
	out, err := exec.Command("tc", "-n", h.lab.id+"-switch", "qdisc", "add", "dev", port, "root", "tbf", "rate", rate, "burst", "64kb", "latency", "50ms").CombinedOutput()
	if err != nil {
		h.lab.Skipf("this machine limits no links: %v: %s", err, out)
	}
}

var bytesReceived = regexp.MustCompile(`bytes_received:(\d+)`)

// received returns how many bytes the host's connections have received so far. What TCP has sent
// twice counts once.
func (h *host) received() (n int) {
	h.lab.Helper()
	out, err := exec.Command("ip", "netns", "exec", h.ns(), "ss", "-tinH").Output()
	if err != nil {
		h.lab.Fatalf("ss: %v", err)
	}
	for _, m := range bytesReceived.FindAllSubmatch(out, -1) {
		more, _ := strconv.Atoi(string(m[1]))
		n += more
	}
	return n
}
