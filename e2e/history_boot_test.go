//go:build linux

package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// This file starts and supervises the processes of a history.

// bootAll starts the registrars, and then the nodes.
func (h *history) bootAll() {
	h.Helper()
	for _, roles := range []string{"r", "g,w"} {
		for _, m := range h.withRoles(roles) {
			h.boot(m)
		}
		h.awaitReady(roles)
	}
}

// registrarBinary returns the name of the binary that runs the registrars.
func (h *history) registrarBinary() string {
	if h.hasServers {
		return "tandem"
	}
	return "registrar"
}

// boot starts the process of a machine.
func (h *history) boot(m *historyMachine) {
	h.Helper()
	h.bootWith(m, h.registrarBinary())
}

// bootWith is boot with the name of the binary for a registrar.
func (h *history) bootWith(m *historyMachine, registrar string) {
	h.Helper()
	m.starts.Add(1)
	m.bootedAt = time.Now()
	switch {
	case !h.hasServers:
		h.bootPart(m, registrar)
	case m.name[0] == 'r':
		m.process = h.startServer(m, registrar)
	default:
		m.process = h.startJoin(m)
		if slices.Contains(goWorkers, m.name) {
			h.bootGo(m)
		}
	}
	if m.name[0] == 'w' {
		h.workers = append(h.workers, m.process)
	}
}

// bootPart starts a registrar or a node in a cluster without tandem server.
func (h *history) bootPart(m *historyMachine, registrar string) {
	h.Helper()
	var gossip, brokers []string
	for _, r := range h.withRoles("r") {
		gossip, brokers = append(gossip, r.ip+":7946"), append(brokers, "nats://"+r.ip+":4222")
	}
	starts := m.starts.Load()
	args := []string{"--keys", h.path("keys"), "--http", m.ip + ":8400", "--ring", m.ip + ":7947", "--state-dir", m.disk}
	if m.name[0] == 'r' {
		if h.database != nil {
			args = append(args, "--database", h.databaseURL)
		}
		m.process = m.start(registrar, slices.Concat([]string{
			"serve", "--name", m.name, "--nats-listen", m.ip + ":4222", "--nats-cluster-port", "6222", "--voters", "3",
			"--gossip", m.ip + ":7946", "--join", strings.Join(gossip, ","),
		}, args)...)
		return
	}
	if h.startNode != nil {
		m.process = h.startNode(m, fmt.Sprint(m.name, "-", starts), strings.Join(brokers, ","))
		return
	}
	if !*historyDirect {
		args = append(args, "--direct", "off")
	}
	if m.name[0] == 'w' {
		args = append(args, "--config", h.path("pools.yaml"))
	}
	name := fmt.Sprint(m.name, "-", starts)
	if m.name[1] == '1' { // Some nodes come back under their name, as in a StatefulSet.
		name = m.name
	}
	if m.node != "" {
		h.deaths[m.node]++
	}
	m.node = name
	m.process = m.start("node", slices.Concat([]string{
		"run", "--name", name, "--join", strings.Join(brokers, ","), "--join-timeout", "2m", "--drain-grace", "4s",
	}, args)...)
}

func (h *history) isReady(m *historyMachine) bool {
	answers := func(api historyAPI) bool {
		return h.ask(time.Second, api, http.MethodGet, "/readyz", "").status == http.StatusOK
	}
	switch {
	case h.startNode != nil && m.name[0] != 'r':
		return slices.Contains(m.process.printed(), "ready")
	case !h.hasServers:
		return answers(h.api(m))
	case m.name[0] == 'r':
		return answers(h.api(m)) && answers(m.serverGateway())
	}
	return m.hasJoined() && m.isGoReady()
}

func (h *history) awaitReady(roles string) {
	h.Helper()
	for _, m := range h.withRoles(roles) {
		testkit.Eventually(h.T, "readiness of "+m.name, func() bool {
			h.supervise(m)
			return h.isReady(m)
		})
	}
}

// supervise starts a process again that has ended by itself, as a supervisor would.
func (h *history) supervise(m *historyMachine) {
	h.Helper()
	select {
	case <-m.process.eof:
		if time.Since(m.bootedAt) > time.Second {
			h.checkExit(m)
			h.boot(m)
		}
	default:
		h.superviseGo(m)
	}
}

// checkExit fails the test unless the process of m had a reason to end by itself. A server or a machine that belongs to
// a cluster never has one, except for a new copy without state that the others cannot reach.
func (h *history) checkExit(m *historyMachine) {
	h.Helper()
	code := m.process.wait()
	if h.hasServers && m.isEnrolled() || m.spare != nil && !isUnreachableCopy(m.process) || !h.hasServers && !hasFailedToRegister(m.process) {
		lines := m.process.printed()
		h.Errorf("at %s, %s has exited by itself with %d: %q", h.clock(time.Now()), m.name, code, lines[max(0, len(lines)-2):])
	}
}

// signal sends a signal to the processes of m, unless their start has just failed.
func (h *history) signal(m *historyMachine, sig syscall.Signal) {
	h.Helper()
	if m.goProcess != nil {
		_ = m.goProcess.cmd.Process.Signal(sig) // Its start may have failed, too.
	}
	if m.process.cmd.Process.Signal(sig) != nil {
		h.checkExit(m)
	}
}

// hasFailedToRegister reports whether a node has exited because a fault hit its registrar during its start.
func hasFailedToRegister(p *program) bool {
	select {
	case <-p.eof:
		return slices.ContainsFunc(p.printed(), func(line string) bool {
			isCut := strings.HasPrefix(line, "error: ") && strings.Contains(line, "no connection to the broker")
			return isCut || strings.Contains(line, "no registrar answered within")
		})
	default:
		return false
	}
}

// awaitService waits until all machines are ready, and every gateway runs jobs in all pools.
func (h *history) awaitService() {
	h.Helper()
	h.awaitReady("r,g,w")
	for _, g := range h.gateways() {
		for _, path := range []string{jobPath, funcPath, queuedJobPath, queuedFuncPath, bulkPath} {
			testkit.Eventually(h.T, "a job through "+g.name, func() bool {
				return h.ask(stepTimeout, g, http.MethodPost, path, `{"args": ["check", "0", "plain"]}`).status == http.StatusOK
			})
		}
	}
}
