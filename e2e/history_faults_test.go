//go:build linux

package e2e_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// settleTime is how long a machine has been ready again before its fault counts as over. Being ready does
// not say that nodes have learned of it.
const settleTime = 4 * time.Second

// A historyFault is a fault of one machine or, for all-full, of all registrars.
type historyFault struct {
	faultSpan
	machine *historyMachine
	others  []*historyMachine // for a split or a link: those that it cannot reach
	lasts   time.Duration
	ahead   time.Duration // for a wrong clock
	isSure  bool          // It is one of those that every history has.
	frozen  []int         // the processes that it has stopped
	resume  func()        // for a disk that hangs

	healAt  time.Time // zero: it is healed
	readyAt time.Time // since when the machine is ready again, or zero
}

// maxOvertime is how long the faults may go on after the duration of the history, while runs or kinds of faults are left.
const maxOvertime = 10 * time.Minute

// injectFaults causes random faults for the duration of the history, and returns when all are healed.
func (h *history) injectFaults(random *rand.Rand) {
	h.Helper()
	end := time.Now().Add(*historyDuration)
	pause := func() time.Time {
		return time.Now().Add(time.Second + time.Duration(random.Int64N(int64(2*time.Second))))
	}
	var active []*historyFault
	kinds := slices.DeleteFunc(h.faultKinds(), func(kind string) bool { return kind == "half" || kind == "db-failover" }) // These only come as lasting faults.
	if len(kinds) == 0 {
		return
	}
	plan, due := h.faultPlanner(random, kinds), len(kinds)
	sure := h.planSureFaults(random, kinds)
	isSure := func(f *historyFault) bool { return f.isSure }
	isOver := false
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for next, at := plan(), pause(); ; <-tick.C {
		hasHadSure := len(sure.left) == 0 && !slices.ContainsFunc(active, isSure)
		if !isOver && hasHadSure && time.Now().After(end) && (!*historyWhole || due <= 0 && h.bulkLeft.Load() <= 0) {
			isOver, end = true, time.Now()
		}
		active = slices.DeleteFunc(active, func(f *historyFault) bool { return h.advance(f, isOver) })
		for _, m := range h.withRoles("r,g,w") {
			if !m.hasFault(active) {
				h.supervise(m)
			}
		}
		if f := h.nextSure(sure, active); f != nil {
			h.inject(f)
			active = append(active, f)
		}
		h.divert(next, active)
		others := slices.DeleteFunc(slices.Clone(active), isSure)
		isBusy := slices.ContainsFunc(active, next.excludes) || sure.goesFirst()
		switch {
		case isOver && len(active) == 0:
			return
		case isOver && time.Since(end) > stepTimeout:
			h.Fatalf("%s does not end after SIGTERM", active[0].machine.name)
		case time.Since(end) > maxOvertime:
			h.Errorf("the machine or the cluster is too slow: %d runs and %d kinds of faults are left", h.bulkLeft.Load(), max(due, 0))
			isOver, end = true, time.Now()
		case !isOver && !isBusy && len(others) < *historyAtOnce && time.Now().After(at):
			h.inject(next)
			active = append(active, next)
			if due--; due == 0 && *historyWhole && time.Until(end) < next.lasts { // The last one needs its time, too.
				end = time.Now().Add(next.lasts)
			}
			next, at = plan(), pause()
		}
	}
}

func (f *historyFault) String() string {
	what := f.kind + " " + f.machine.name
	if f.kind == "split" || f.kind == "link" {
		for _, other := range f.others {
			what += " -" + other.name
		}
	}
	if f.isClock() {
		what += fmt.Sprint(" by ", f.ahead)
	}
	return what
}

func (f *historyFault) isClock() bool { return strings.HasPrefix(f.kind, "clock") }

// excludes reports whether f must wait for the end of other. A machine has one fault at a time, and most clocks are
// right.
func (f *historyFault) excludes(other *historyFault) bool {
	areRegistrars := f.machine.name[0] == 'r' && other.machine.name[0] == 'r'
	isOfAll := f.kind == "all-full" || other.kind == "all-full" || f.endsCopies() || other.endsCopies()
	return f.machine == other.machine || f.isClock() && other.isClock() || areRegistrars && isOfAll
}

// registrarFaults are the kinds of faults that only registrars get.
var registrarFaults = []string{"stall", "clock", "clock-at-start", "full", "all-full", "link", "disk-fail", "disk-hang", "apart", "no-db", "all-kill", "scale"}

// machineFaults are the kinds of faults that need tandem server and tandem join.
var machineFaults = []string{"sleep", "vanish", "power", "kill-shims", "slow"}

// workerFaults are the kinds of faults that only workers get.
var workerFaults = []string{"vanish", "kill-shims", "proxy", "half"}

func isDatabaseFault(kind string) bool { return strings.HasPrefix(kind, "db-") }

// faultKinds returns the kinds of faults that this history has.
func (h *history) faultKinds() []string {
	h.Helper()
	kinds := slices.DeleteFunc(strings.Split(*historyFaults, ","), func(kind string) bool {
		if strings.HasPrefix(kind, "clock") && !canSetClocks {
			h.Logf("the fault %s is left out: it needs amd64", kind)
			return true
		}
		if strings.HasPrefix(kind, "disk-") && !h.hasLoopDisks || strings.HasSuffix(kind, "full") && h.isStateless || isCopyFault(kind) && !h.isStateless {
			return true
		}
		needsServers := slices.Contains(machineFaults, kind) || slices.Contains(slices.Concat(lastingFaults...), kind)
		if needsServers && !h.hasServers || slices.Contains(workerFaults, kind) && !strings.Contains(*historyRoles, "w") {
			return true
		}
		if isDatabaseFault(kind) {
			return h.database == nil || !strings.Contains(*historyRoles, "d")
		}
		return len(h.faultyServers()) == 0 || slices.Contains(registrarFaults, kind) && !strings.Contains(*historyRoles, "r") || kind == "all-full" && *historyAtOnce == 1
	})
	if len(kinds) == 0 {
		h.Fatalf("-history.roles %s: want some of r, g, w and d, which can have one of the faults %s", *historyRoles, *historyFaults)
	}
	return kinds
}

// faultyServers returns the registrars and nodes that get faults.
func (h *history) faultyServers() []*historyMachine {
	return h.withRoles(strings.ReplaceAll(*historyRoles, "d", ""))
}

// faultPlanner returns a function that plans the next fault. Each kind comes once before any comes again. Those of
// copies without state come first, so that a short history has them.
func (h *history) faultPlanner(random *rand.Rand, kinds []string) func() *historyFault {
	var left []int
	return func() *historyFault {
		if len(left) == 0 {
			left = random.Perm(len(kinds))
			left = append(slices.DeleteFunc(slices.Clone(left), func(i int) bool { return !isCopyFault(kinds[i]) }),
				slices.DeleteFunc(left, func(i int) bool { return isCopyFault(kinds[i]) })...)
		}
		kind := kinds[left[0]]
		left = left[1:]
		return h.planFault(random, kind)
	}
}

func (h *history) planFault(random *rand.Rand, kind string) *historyFault {
	const day = 24 * time.Hour
	machines := h.faultyServers()
	switch {
	case isDatabaseFault(kind):
		machines = h.withRoles("d")
	case slices.Contains(registrarFaults, kind):
		machines = h.withRoles("r")
	case slices.Contains(workerFaults, kind):
		machines = h.workersFor(kind)
	case h.hasServers && strings.Contains(*historyRoles, "r") && random.IntN(4) == 0: // However few they are.
		machines = h.withRoles("r")
	case strings.Contains(*historyRoles, "w"): // Workers hold the runs, so they get most of the other faults.
		machines = slices.Concat(machines, h.withRoles("w"), h.withRoles("w"))
	}
	f := &historyFault{
		faultSpan: faultSpan{kind: kind}, machine: oneOf(random, machines...),
		lasts: oneOf[time.Duration](random, 1, 2, 4, 6, 9, 14) * time.Second,
		ahead: oneOf(random, -400*day, -time.Hour, time.Hour, 3*day, 400*day),
	}
	if f.machine.name[0] == 'w' && kind != "kill" && random.IntN(6) == 0 {
		f.lasts = 35 * time.Second // Longer than a node waits to learn who has a run.
	}
	if slices.Contains(workerFaults, kind) { // Until its machine starts again, nothing can end a job that has lost its shim.
		f.lasts = min(f.lasts, 4*time.Second)
	}
	if kind == "link" {
		f.others = []*historyMachine{h.otherThan(random, f.machine, "r,w,d")}
		return f
	}
	for _, m := range h.withRoles(cmp.Or(farEnds[kind], "r,g,w,d")) {
		if f.kind != "split" || random.IntN(2) == 0 {
			f.others = append(f.others, m)
		}
	}
	return f
}

// otherThan chooses a machine with one of these roles, but not m.
func (h *history) otherThan(random *rand.Rand, m *historyMachine, roles string) *historyMachine {
	return oneOf(random, slices.DeleteFunc(h.withRoles(roles), func(other *historyMachine) bool { return other == m })...)
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// inject begins a fault.
func (h *history) inject(f *historyFault) {
	h.Helper()
	m := f.machine
	f.others = slices.DeleteFunc(f.others, func(other *historyMachine) bool { return other == m })
	var from, to []string
	for _, other := range f.others {
		from, to = append(from, "ip saddr "+other.addresses()), append(to, "ip daddr "+other.addresses())
	}
	h.noteFault(f.String())
	f.host, f.from = m.name, time.Now()
	switch f.kind {
	case "power", "vanish": // advance cuts the power.
		m.darken()
		f.lasts += darkTime
	case "sleep":
		m.darken()
		h.halt(f, "")
	case "kill-shims":
		h.halt(f, bin)
		killFrozen(f.frozen)
	case "slow":
		h.slowDown(m)
	case "kill":
		f.halted = f.from
		h.signal(m, syscall.SIGKILL)
	case "drain":
		h.signal(m, syscall.SIGTERM)
		f.lasts = 0
	case "freeze", "stall":
		f.halted = f.from
		h.signal(m, syscall.SIGSTOP)
	case "clock":
		h.awaitExec(m)
		h.stepClock(m, f.ahead)
	case "clock-at-start":
		binary := h.registrarWithClock(f.ahead)
		h.signal(m, syscall.SIGKILL)
		m.process.wait()
		h.bootWith(m, binary)
	case "full":
		h.fillDisk(m)
	case "all-full":
		for _, r := range h.withRoles("r") {
			h.fillDisk(r)
		}
	case "db-stop":
		h.database.Stop()
	case "db-crash":
		h.database.Crash()
	case "db-failover", "all-kill", "scale":
		h.injectIntoCopies(f)
	case "disk-fail":
		h.failDisk(m.loop)
	case "disk-hang":
		f.resume = h.hangDisk(m.loop)
	case "proxy":
		m.balancer.isDown.Store(true)
		m.balancer.Cut()
	case "isolate", "split", "link", "db-cut", "apart", "no-db":
		m.edge().drop(from, to)
	case "deaf":
		m.edge().drop(from, nil)
	case "drop": // As a firewall that loses its state. New connections work.
		m.drop(h.openConnections(m))
	default:
		h.Fatalf("-history.faults: no fault %q", f.kind)
	}
	f.healAt = time.Now().Add(f.lasts)
}

// openConnections returns rules that match the packets of a machine's TCP connections, except those with clients.
func (h *history) openConnections(m *historyMachine) (in, out []string) {
	h.Helper()
	list, err := exec.Command("ip", "netns", "exec", m.ns(), "ss", "-Htn", "state", "established").Output()
	if err != nil {
		h.Fatalf("ss: %v", err)
	}
	mapped := strings.NewReplacer("[::ffff:", "", "]", "") // A server listens on both versions of IP.
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(mapped.Replace(line)) // Two sizes of queues, and two addresses.
		_, port, _ := strings.Cut(fields[2], ":")
		peer, peerPort, _ := strings.Cut(fields[3], ":")
		if peer != m.lab.hosts[0].ip && peer != "[" {
			in = append(in, fmt.Sprintf("ip saddr %s tcp sport %s tcp dport %s", peer, peerPort, port))
			out = append(out, fmt.Sprintf("ip daddr %s tcp dport %s tcp sport %s", peer, peerPort, port))
		}
	}
	return in, out
}

// advance heals a fault when it is due, or now if the history is over. It reports whether the fault is over.
func (h *history) advance(f *historyFault, isOver bool) bool {
	h.Helper()
	if (f.kind == "power" || f.kind == "vanish") && f.halted.IsZero() && (isOver || time.Since(f.from) > darkTime || time.Now().After(f.healAt)) {
		h.cutPower(f)
	}
	if !f.healAt.IsZero() && (isOver || time.Now().After(f.healAt)) && h.heal(f) {
		f.healAt = time.Time{}
		h.spans = append(h.spans, f.faultSpan)
		h.noteFault("heal " + f.machine.name)
	}
	switch {
	case !f.healAt.IsZero():
		return false
	case isOver || *historyAtOnce > 1:
		return true
	case !f.readyAt.IsZero():
		return time.Since(f.readyAt) >= settleTime
	case isDatabaseFault(f.kind) || h.isReady(f.machine):
		f.readyAt = time.Now()
	}
	return false
}

// heal undoes a fault. It returns false if a process that is to start again has not ended yet.
func (h *history) heal(f *historyFault) bool {
	h.Helper()
	m := f.machine
	f.to = time.Now()
	switch f.kind {
	case "power", "vanish":
		m.process.wait()
		if f.kind == "vanish" {
			h.replace(m)
		}
		m.heal()
		h.boot(m)
	case "sleep":
		wake(f.frozen)
		f.waking = time.Since(f.to)
		m.heal()
	case "slow":
		h.speedUp(m)
	case "kill", "kill-shims", "drain":
		if m.isGoRunning() {
			return false
		}
		select {
		case <-m.process.done:
			h.boot(m)
		default:
			return false
		}
	case "freeze", "stall":
		h.signal(m, syscall.SIGCONT)
	case "clock", "clock-at-start":
		h.awaitExec(m)
		h.checkClock(m, f.ahead)
		h.stepClock(m, 0)
	case "full":
		h.freeDisk(m)
	case "all-full": // What the registrars had only in memory is gone.
		for _, r := range h.withRoles("r") {
			h.signal(r, syscall.SIGKILL)
			r.process.wait()
		}
		for _, r := range h.withRoles("r") {
			h.freeDisk(r)
			h.boot(r)
		}
	case "db-stop", "db-crash":
		h.on(m, func() { h.database.Restart(h.T) })
	case "all-kill", "scale":
		return h.restartCopies(f)
	case "disk-fail":
		_ = m.process.cmd.Process.Kill() // If it was starting, it has ended.
		m.process.wait()
		h.remountDisk(m.loop)
		h.boot(m)
	case "disk-hang":
		f.resume()
	case "proxy":
		m.balancer.isDown.Store(false)
	case "drop":
		m.heal()
	default:
		m.edge().heal()
	}
	return true
}

func (h *history) noteFault(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, h.clock(time.Now())+" "+what)
}
