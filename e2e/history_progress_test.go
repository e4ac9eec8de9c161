//go:build linux

package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const (
	// maxPause is how long work may pause while a majority of the servers is up.
	maxPause = 30 * time.Second
	// minLasting is how long a lasting fault stays even if work goes on at once. Its harm may begin with a timeout.
	minLasting = 12 * time.Second
	// probePause is the time between two probes of a machine, each of which takes three commands.
	probePause = 2 * time.Second
	// probePool and the name of a machine are the name of a pool that only this machine has.
	probePool = "probe-"
)

// lastingFaults has the kinds of faults that stay until work has gone on. Those of a row come together, and leave a
// majority of the servers up.
var lastingFaults = [][]string{{"disk-fail", "half"}, {"disk-hang", "proxy"}, {"link"}}

// injectLastingFaults checks that the cluster works around faults that nobody heals. Its user has logged in at the
// server that gets the fault.
func (h *history) injectLastingFaults(random *rand.Rand) {
	h.Helper()
	h.isProbing.Store(true)
	defer h.isProbing.Store(false)
	enabled := h.faultKinds()
	rows := lastingFaults
	if h.isStateless { // A failover needs all copies, or it puts the queue on hold. So it comes first, and never at random.
		rows = [][]string{{"db-failover"}, {oneOf(random, "stall", "apart", "no-db")}}
	}
	for _, kinds := range rows {
		server := oneOf(random, h.withRoles("r")...)
		if h.isStateless {
			server = h.voterHost()
		}
		var faults []*historyFault
		for _, kind := range kinds {
			if slices.Contains(enabled, kind) {
				faults = append(faults, h.planLasting(random, kind, server)...)
			}
		}
		if len(faults) > 0 {
			h.logIn(server)
			h.workDuring(faults)
			h.awaitService()
		}
	}
}

// planLasting returns the faults of that kind, or none if they would take the majority away.
func (h *history) planLasting(random *rand.Rand, kind string, server *historyMachine) (faults []*historyFault) {
	h.Helper()
	switch {
	case kind == "half":
		for _, m := range append(h.workersFor("vanish"), h.joinSpotMachines()...) {
			faults = append(faults, &historyFault{faultSpan: faultSpan{kind: "vanish"}, machine: m})
		}
		return faults
	case kind == "proxy", kind == "db-failover":
		return []*historyFault{h.planFault(random, kind)}
	case len(h.withRoles("r")) < 3:
		return nil
	case h.isStateless:
		return []*historyFault{{faultSpan: faultSpan{kind: kind}, machine: server, others: h.withRoles(farEnds[kind])}}
	}
	farEnd := h.otherThan(random, server, "r,d")
	return []*historyFault{{faultSpan: faultSpan{kind: kind}, machine: server, others: []*historyMachine{farEnd}}}
}

// joinSpotMachines adds machines that are about to vanish, so that registrars see a mass failure. They have the probe pool
// of a worker that stays, so its probes must get past their stale entries.
func (h *history) joinSpotMachines() []*historyMachine {
	h.Helper()
	spots, survivor := h.withRoles("s"), h.machine("w4")
	for _, m := range spots {
		m.disk = h.newDir()
		m.process = h.startOn(m, "tandem", []string{"join", survivor.entrance, "--token", h.joinToken, "--pool", probePool + survivor.name + "=true"})
	}
	for _, m := range spots {
		testkit.Eventually(h.T, "readiness of "+m.name, m.hasJoined)
	}
	return spots
}

// workDuring begins the faults, and heals them when all machines that are left have worked.
func (h *history) workDuring(faults []*historyFault) {
	h.Helper()
	what := fmt.Sprint(faults)
	workers := h.withRoles("w")
	for _, f := range faults {
		h.inject(f)
		if f.kind == "vanish" {
			workers = slices.DeleteFunc(workers, func(m *historyMachine) bool { return m == f.machine })
		}
	}
	var users sync.WaitGroup
	defer users.Wait()
	pauses := make([]time.Duration, len(workers))
	for i, m := range workers {
		users.Go(func() { pauses[i] = h.longestPause(m, what) })
	}
	for _, f := range faults {
		switch f.kind {
		case "vanish":
			h.cutPower(f)
		case "proxy": // It is the only way to its machine, so it must come back.
			<-time.After(f.lasts)
			h.advance(f, true)
		}
	}
	users.Wait()
	h.Logf("during %s, work has paused for at most %.1f s", what, slices.Max(pauses).Seconds())
	for _, f := range faults {
		if f.machine.name[0] != 's' { // Nothing replaces a spot machine.
			h.advance(f, true)
		}
	}
}

// longestPause probes m again and again for minLasting, and returns the longest time until a probe succeeded.
func (h *history) longestPause(m *historyMachine, faults string) (longest time.Duration) {
	for end := time.Now().Add(minLasting); time.Now().Before(end); <-time.After(probePause) {
		began := time.Now()
		ctx, stop := context.WithTimeout(h.Context(), maxPause)
		var failures []string
		for err := h.probe(ctx, m); err != nil; err = h.probe(ctx, m) {
			failures = append(failures, fmt.Sprint(h.clock(time.Now()), " ", err))
			if ctx.Err() != nil {
				h.Errorf("during %s, %s has not worked for %v; %s\n%s", faults, m.name, maxPause, loadavg(), strings.Join(failures, "\n"))
				break
			}
			<-time.After(retryPause)
		}
		stop()
		longest = max(longest, time.Since(began))
	}
	return longest
}

// probe queues a run for m, waits for its success, and then calls m.
func (h *history) probe(ctx context.Context, m *historyMachine) error {
	id, err := h.asUser(ctx, "exec", probePool+m.name, "--queue")
	if err != nil {
		return err
	}
	if _, err := h.asUser(ctx, "wait", id); err != nil {
		return err
	}
	_, err = h.asUser(ctx, "exec", probePool+m.name)
	return err
}

func (r *historyRun) isProbe() bool { return strings.HasPrefix(r.Actor.Name, probePool) }

// asUser runs tandem on the host of the clients, with the last login, and returns its standard output.
func (h *history) asUser(ctx context.Context, args ...string) (string, error) {
	wrapper := []string{"netns", "exec", h.machines[0].lab.hosts[0].ns(), filepath.Join(bin, "tandem")}
	cmd := exec.CommandContext(ctx, "ip", append(wrapper, args...)...)
	cmd.Env = append(os.Environ(), ownHome(h.userHome)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("tandem %s: %w: %s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// logIn gives the user an empty home, and a login at that server.
func (h *history) logIn(server *historyMachine) {
	h.Helper()
	h.userHome = h.newDir()
	testkit.Eventually(h.T, "a login at "+server.name, func() bool {
		_, err := h.asUser(soon(h.T), "login", server.ip, "--token", h.token)
		return err == nil
	})
}

// awaitCheck waits until tandem check passes.
func (h *history) awaitCheck() {
	h.Helper()
	h.logIn(h.withRoles("r")[0])
	for end := time.Now().Add(calmTimeout); ; <-time.After(2 * retryPause) {
		_, err := h.asUser(soon(h.T), "check")
		if err == nil {
			return
		}
		if time.Now().After(end) {
			h.Errorf("the healed cluster needs an operator: %v", err)
			return
		}
	}
}
