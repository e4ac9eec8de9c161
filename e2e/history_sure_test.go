//go:build linux

package e2e_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// sureTimes has the duration of each fault that every history has. The sleep outlasts a lease and the store's margin.
var sureTimes = map[string]time.Duration{
	"sleep": 2*historyLease + 6*time.Second, "vanish": time.Second, "power": time.Second, "kill-shims": time.Second, "slow": 8 * time.Second,
}

// sureFaults gives the workers one fault of each of machineFaults, beside the random faults. The others come one after
// another during the sleep.
type sureFaults struct {
	left    []string
	workers []*historyMachine // in the order in which they are chosen
	due     time.Time
}

func (h *history) planSureFaults(random *rand.Rand, kinds []string) *sureFaults {
	s := &sureFaults{workers: h.withRoles("w"), due: time.Now().Add(2 * time.Second)}
	if !h.hasServers || !strings.Contains(*historyRoles, "w") {
		return s
	}
	s.left = slices.Clone(machineFaults)
	shuffle(random, s.left[2:])
	shuffle(random, s.workers)
	s.left = slices.DeleteFunc(s.left, func(kind string) bool { return !slices.Contains(kinds, kind) })
	return s
}

func shuffle[T any](random *rand.Rand, s []T) {
	random.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
}

// goesFirst reports whether the next fault needs a machine with a lease. Random faults might occupy all of those.
func (s *sureFaults) goesFirst() bool {
	return len(s.left) > 0 && (s.left[0] == "sleep" || s.left[0] == "vanish")
}

// nextSure returns the fault that is due, or nil. It waits a few seconds for a machine that has a long job.
func (h *history) nextSure(s *sureFaults, active []*historyFault) *historyFault {
	h.Helper()
	if slices.ContainsFunc(active, func(f *historyFault) bool { return f.isSure && f.kind != "sleep" }) {
		s.due = time.Now().Add(time.Second)
	}
	if len(s.left) == 0 || time.Now().Before(s.due) {
		return nil
	}
	for i, m := range s.workers {
		if m.hasFault(active) || s.goesFirst() && !m.hasLease || time.Since(s.due) < settleTime && !h.hasLongJob(m) {
			continue
		}
		kind := s.left[0]
		s.left = s.left[1:]
		s.workers = append(slices.Delete(s.workers, i, i+1), m)
		return &historyFault{faultSpan: faultSpan{kind: kind}, machine: m, lasts: sureTimes[kind], isSure: true}
	}
	return nil
}

// awaitLongJobs waits until each worker has a long job. On an overloaded machine, the faults begin without that.
func (h *history) awaitLongJobs() {
	h.Helper()
	began := time.Now()
	for _, m := range h.withRoles("w") {
		for !h.hasLongJob(m) {
			if time.Since(began) > stepTimeout {
				h.Logf("%s has no long job when the faults begin; %s", m.name, loadavg())
				break
			}
			<-time.After(retryPause)
		}
	}
}

func (h *history) hasLongJob(m *historyMachine) bool {
	h.Helper()
	for _, command := range h.commands(m) {
		if strings.Contains(command, "\x00long\x00") {
			return true
		}
	}
	return false
}

func (m *historyMachine) hasFault(active []*historyFault) bool {
	return slices.ContainsFunc(active, func(f *historyFault) bool { return f.machine == m || f.endsCopies() && m.spare != nil })
}

// workersFor returns the workers that can have a fault of that kind. Without a lease, the runs of a machine that has
// vanished would be unknown until their timeout.
func (h *history) workersFor(kind string) []*historyMachine {
	return slices.DeleteFunc(h.withRoles("w"), func(m *historyMachine) bool {
		return kind == "vanish" && !m.hasLease || kind == "proxy" && m.balancer == nil
	})
}

// divert moves f to another worker if its own has a fault. Otherwise f might wait for most of a short history.
func (h *history) divert(f *historyFault, active []*historyFault) {
	for _, m := range h.workersFor(f.kind) {
		if h.hasServers && f.machine.name[0] == 'w' && f.machine.hasFault(active) {
			f.machine = m
		}
	}
}
