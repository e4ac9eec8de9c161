//go:build linux

package e2e_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// In a history with this store, the servers are copies without state. Each start has a new name and a new address. Only
// clients, and machines that know no other server, use the ip of its host, as they would use that of a load balancer.
const (
	statelessStore  = "copies"
	statelessSecret = "7c1e5b09d4a3f86e2b90c7d15a48e3f6"
)

// withOwnMemory runs a command below "ip netns exec" with an empty /dev/shm, so that a copy finds nothing of earlier ones.
var withOwnMemory = []string{"sh", "-ec", `mount -t tmpfs tmpfs /dev/shm; exec "$@"`, "sh"}

// farEnds has the roles that a copy cannot reach, by the kind of its fault.
var farEnds = map[string]string{"apart": "r", "no-db": "d"}

// isCopyFault reports whether only copies without state get that kind of fault.
func isCopyFault(kind string) bool {
	return slices.Contains([]string{"apart", "no-db", "db-failover", "all-kill", "scale"}, kind)
}

// startWithStandby starts PostgreSQL and a standby on a host. The URL leads to the one that takes writes.
func startWithStandby(t *testing.T, on *host) (primary, standby *pgtest.Server, url string) {
	t.Helper()
	succeed(t, on.inside(func() error {
		primary = pgtest.Start(t, on.ip)
		standby = primary.Replica(t)
		return nil
	}))
	return primary, standby, pgtest.URLAt(primary.Addr, standby.Addr)
}

// synchronize returns when a failover can lose no confirmed commit. Such a loss would put the queue on hold.
func synchronize(t *testing.T, primary *pgtest.Server) {
	t.Helper()
	primary.Set(t, "synchronous_standby_names", "*")
	primary.Admin(t, "SELECT pg_reload_conf()")
	askUntil(t, "a synchronous standby", func() bool { return primary.Admin(t, "SELECT sync_state FROM pg_stat_replication") == "sync" })
	primary.Admin(t, "SELECT pg_sleep(0.5)") // The checkpointer tells the other sessions.
	primary.Admin(t, "CREATE TABLE synchronized ()")
}

// voterName returns the given name of the copy that hosts the voter, or has done so last.
func voterName(t *testing.T, database *pgtest.Server) (name string) {
	t.Helper()
	askUntil(t, "a host of the voter", func() bool {
		name, _, _ = strings.Cut(database.Admin(t, "SELECT name FROM tandem_voter"), "-")
		return name != ""
	})
	return name
}

func (h *history) voterHost() *historyMachine { return h.machine(voterName(h.T, h.database)) }

// startCopies starts all servers at once, gets tokens by the secret, and lets the machines join.
func (h *history) startCopies() {
	h.Helper()
	h.database, h.standby, h.databaseURL = startWithStandby(h.T, h.machine("d1").host)
	writeSettings(h.T, h.path("secret"), statelessSecret)
	// The certificate of a copy does not name the ip of its host.
	h.client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.CurveP256}}
	servers := h.withRoles("r")
	for i, m := range servers {
		for last := 150 + i; last < 250; last += len(servers) {
			m.spare = append(m.spare, fmt.Sprint("10.77.0.", last))
		}
		h.boot(m)
	}
	h.awaitReady("r")
	h.userHome = h.newDir()
	tandem := func(args ...string) string {
		out, err := h.asUser(soon(h.T), args...)
		succeed(h.T, err)
		return out
	}
	tandem("login", servers[0].ip, "--secret-file", h.path("secret"))
	h.joinToken, h.token = tandem("token", "join", "-o", "name"), tandem("token", "login", "client", "--scope", "admin", "-o", "name")
	h.joinWorkers()
}

// startCopy starts tandem server on a new computer in the place of m. The first address of a link is its own.
func (h *history) startCopy(m *historyMachine, binary string) *program {
	h.Helper()
	m.home = ""
	own := m.spare[int(m.starts.Load())%len(m.spare)]
	m.lab.ip("", "-n "+m.ns(), "addr flush dev eth0", "addr add "+own+"/24 dev eth0", "addr add "+m.ip+"/24 dev eth0")
	return h.startOn(m, binary, []string{"server", "--secret-file", h.path("secret"), "--database", h.databaseURL})
}

// addresses returns all that m may have, for a rule of nft.
func (m *historyMachine) addresses() string {
	return "{ " + strings.Join(append([]string{m.ip}, m.spare...), ", ") + " }"
}

// isUnreachableCopy reports whether the start of p has failed because the other copies cannot reach it.
func isUnreachableCopy(p *program) bool {
	return slices.ContainsFunc(p.printed(), func(line string) bool { return strings.Contains(line, "the other copies cannot reach this one") })
}

// endsCopies reports whether f kills all copies, or stops all but that of its machine.
func (f *historyFault) endsCopies() bool { return f.kind == "all-kill" || f.kind == "scale" }

func (h *history) endedBy(f *historyFault) []*historyMachine {
	return slices.DeleteFunc(h.withRoles("r"), func(m *historyMachine) bool { return f.kind == "scale" && m == f.machine })
}

// injectIntoCopies begins a failover, or a fault that ends copies.
func (h *history) injectIntoCopies(f *historyFault) {
	h.Helper()
	if !f.endsCopies() {
		synchronize(h.T, h.database)
		h.database.Crash()
		h.database = h.standby
		h.database.Promote(h.T)
		return
	}
	for _, m := range h.endedBy(f) {
		h.signal(m, map[string]syscall.Signal{"all-kill": syscall.SIGKILL, "scale": syscall.SIGTERM}[f.kind])
	}
}

// restartCopies starts new copies for those that f has ended. It returns false while one of them still runs.
func (h *history) restartCopies(f *historyFault) bool {
	h.Helper()
	for _, m := range h.endedBy(f) {
		select {
		case <-m.process.done:
		default:
			return false
		}
	}
	for _, m := range h.endedBy(f) {
		h.boot(m)
	}
	return true
}
