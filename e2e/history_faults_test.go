//go:build linux

package e2e_test

import (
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

// A historyFault is a fault of one machine.
type historyFault struct {
	kind    string
	machine *historyMachine
	others  []*historyMachine // for a split: those that it cannot reach
	lasts   time.Duration

	healAt  time.Time // zero: it is healed
	readyAt time.Time // since when the machine is ready again, or zero
}

// injectFaults causes random faults for the duration of the history, and returns when all are healed.
func (h *history) injectFaults(random *rand.Rand) {
	h.Helper()
	end := h.began.Add(*historyDuration)
	pause := func() time.Time {
		return time.Now().Add(time.Second + time.Duration(random.Int64N(int64(2*time.Second))))
	}
	var active []*historyFault
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for next, at := h.planFault(random), pause(); ; <-tick.C {
		isOver := time.Now().After(end)
		active = slices.DeleteFunc(active, func(f *historyFault) bool { return h.advance(f, isOver) })
		isBusy := slices.ContainsFunc(active, func(f *historyFault) bool { return f.machine == next.machine })
		switch {
		case isOver && len(active) == 0:
			return
		case time.Since(end) > testTimeout:
			h.Fatalf("%s does not end after SIGTERM", active[0].machine.name)
		case !isOver && !isBusy && len(active) < *historyAtOnce && time.Now().After(at):
			h.inject(next)
			active = append(active, next)
			next, at = h.planFault(random), pause()
		}
	}
}

func (h *history) planFault(random *rand.Rand) *historyFault {
	h.Helper()
	machines := h.withRoles(*historyRoles)
	if len(machines) == 0 {
		h.Fatalf("-history.roles %s: want some of r, g and w", *historyRoles)
	}
	f := &historyFault{
		kind:    oneOf(random, strings.Split(*historyFaults, ",")...),
		machine: oneOf(random, machines...),
		lasts:   oneOf[time.Duration](random, 1, 2, 4, 6, 9, 14) * time.Second,
	}
	for _, m := range h.machines {
		if m != f.machine && (f.kind != "split" || random.IntN(2) == 0) {
			f.others = append(f.others, m)
		}
	}
	return f
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// inject begins a fault.
func (h *history) inject(f *historyFault) {
	h.Helper()
	m, what := f.machine, f.kind+" "+f.machine.name
	var from, to []string
	for _, other := range f.others {
		from, to = append(from, "ip saddr "+other.ip), append(to, "ip daddr "+other.ip)
		if f.kind == "split" {
			what += " -" + other.name
		}
	}
	h.noteFault(what)
	switch f.kind {
	case "kill":
		m.process.signal(syscall.SIGKILL)
	case "drain":
		m.process.signal(syscall.SIGTERM)
		f.lasts = 0
	case "freeze":
		m.process.signal(syscall.SIGSTOP)
	case "isolate", "split":
		m.drop(from, to)
	case "deaf":
		m.drop(from, nil)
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
	list, err := exec.Command("ip", "netns", "exec", m.ns(), "ss", "-4Htn", "state", "established").Output()
	if err != nil {
		h.Fatalf("ss: %v", err)
	}
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(line) // Two sizes of queues, and two addresses.
		_, port, _ := strings.Cut(fields[2], ":")
		peer, peerPort, _ := strings.Cut(fields[3], ":")
		if peer != m.lab.hosts[0].ip {
			in = append(in, fmt.Sprintf("ip saddr %s tcp sport %s tcp dport %s", peer, peerPort, port))
			out = append(out, fmt.Sprintf("ip daddr %s tcp dport %s tcp sport %s", peer, peerPort, port))
		}
	}
	return in, out
}

// advance heals a fault when it is due, or now if the history is over. It reports whether the fault is over.
func (h *history) advance(f *historyFault, isOver bool) bool {
	h.Helper()
	if !f.healAt.IsZero() && (isOver || time.Now().After(f.healAt)) && h.heal(f) {
		f.healAt = time.Time{}
		h.noteFault("heal " + f.machine.name)
	}
	switch {
	case !f.healAt.IsZero():
		return false
	case isOver || *historyAtOnce > 1:
		return true
	case !f.readyAt.IsZero():
		return time.Since(f.readyAt) >= settleTime
	case h.isReady(f.machine):
		f.readyAt = time.Now()
	}
	return false
}

// heal undoes a fault. It returns false if a process that is to start again has not ended yet.
func (h *history) heal(f *historyFault) bool {
	h.Helper()
	switch m := f.machine; f.kind {
	case "kill", "drain":
		select {
		case <-m.process.done:
			h.boot(m)
		default:
			return false
		}
	case "freeze":
		m.process.signal(syscall.SIGCONT)
	default:
		m.heal()
	}
	return true
}

func (h *history) noteFault(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, h.clock(time.Now())+" "+what)
}
