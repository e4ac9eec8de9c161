//go:build unix

package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// Each test causes a disaster of the table in docs/history.md, and runs the commands that are printed.

// addMachine joins a machine to the cluster of h.
func (h *serverHome) addMachine(flags ...string) (*loneTandem, *program) {
	h.Helper()
	machine := h.withHome()
	node := machine.start(append(advised(h.T, h.eventually("token", "join"), "join"), flags...)...)
	node.prints(1, `"joined the cluster"`)
	return machine, node
}

// serveWithDatabase starts a server with an empty database. file holds the url of that.
func serveWithDatabase(t *testing.T) (h *serverHome, file, url string) {
	t.Helper()
	file, url = newDatabaseFile(t)
	h = newLoneTandem(t, "").newServerHome()
	h.serve("server", "--database-file", file)
	return h, file, url
}

func TestDisaster_allServersAreLost(t *testing.T) {
	t.Parallel()
	old := newLoneTandem(t, "").newServerHome()
	old.serve("server", "--name=old1")
	machine, node := old.addMachine()
	file, run := old.backUp("--with-keys")
	node.stop(syscall.SIGKILL)
	old.server.stop(syscall.SIGKILL)

	next := old.newServerHome()
	_, notes, _ := next.run(advised(t, old.awaitAdvice("restore", "ps"), "restore", "FILE", file, "DIR", next.state)...)
	banner := next.serve(advised(t, notes, "server")...)
	old.expect(0, ``, advised(t, banner, "login")...)
	machine.start(append(advised(t, banner, "join"), "--pool=later=true")...)
	old.releasesByAdvice(run)
	old.eventually("check", "--strict")
}

func TestDisaster_theServerHasANewAddress(t *testing.T) {
	t.Parallel()
	h := newLoneTandem(t, "").newServerHome()
	h.serve("server")
	machine, node := h.addMachine()
	node.stop(syscall.SIGKILL)
	h.server.stop(syscall.SIGKILL)
	h.changeAddress()
	h.serve("server")

	stranger := h.newServerHome()
	stranger.serve("server")
	h.expect(2, `missing --token`, "login", stranger.addr)
	h.expect(0, ``, advised(t, h.awaitAdvice("login", "ps"), "login", "SERVER", h.addr)...)
	node = machine.start("join")
	warning := node.prints(1, `waiting for a server.*`)[0]
	node.stop(syscall.SIGKILL)
	machine.start(append(advised(t, warning, "join", "SERVER", h.addr), "--pool=later=true")...)
	h.eventually("exec", "later")
}

func TestDisaster_keysAreDamagedOrLost(t *testing.T) {
	t.Parallel()
	h := newLoneTandem(t, "").newServerHome()
	h.serve("server")
	file, _ := h.backUp("--with-keys")
	run := h.eventually("exec", "--queue", "later") // Only the history has it.
	follow := func(advice string) {
		h.expect(0, `the earlier keys are now`, advised(t, advice, "restore", "FILE", file)...)
		h.serve("server")
		h.await(run, "runs", "-o", "name")
		h.server.stop(syscall.SIGKILL)
	}
	h.server.stop(syscall.SIGKILL)
	succeed(t, os.Truncate(filepath.Join(h.state, "keys", "registrar"), 0))
	follow(h.awaitAdvice("restore", h.complete("server")...))

	succeed(t, os.RemoveAll(filepath.Join(h.state, "keys")))
	banner := h.serve("server")
	h.server.stop(syscall.SIGKILL)
	follow(banner)
}

func TestDisaster_theHistoryIsDamaged(t *testing.T) {
	t.Parallel()
	for name, content := range map[string]string{"emptied": "", "overwritten": strings.Repeat("x", 1<<16)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newLoneTandem(t, "").newServerHome()
			h.serve("server")
			file, run := h.backUp()
			h.server.stop(syscall.SIGKILL)
			succeed(t, os.WriteFile(filepath.Join(h.state, "history.db"), []byte(content), 0o600))
			h.serve("server")
			advice := h.awaitAdvice("restore", "check")
			h.server.stop(syscall.SIGKILL)
			h.expect(0, ``, advised(t, advice, "restore", "FILE", file)...)
			h.serve("server", "--pool=later=true")
			h.releasesByAdvice(run)
			h.eventually("check", "--strict")
		})
	}
}

func TestLongDisaster_theDatabaseIsEmptiedOrOutlivesTheKeys(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h, _, _ := serveWithDatabase(t)
	file, run := h.backUp()
	h.server.stop(syscall.SIGTERM)

	database, _ := newDatabaseFile(t)
	h.serve("server", "--database-file", database)
	advice := h.awaitAdvice("restore", "check")
	h.server.stop(syscall.SIGTERM)
	h.expect(0, ``, advised(t, advice, "restore", "FILE", file, "DATABASE", database)...)
	h.serve("server", "--database-file", database)
	h.await(run, "runs", "-o", "name")
	h.server.stop(syscall.SIGTERM)

	next := h.newServerHome()
	refusal := next.awaitAdvice("database assign", next.complete("server", "--database-file", database)...)
	next.expect(0, ``, advised(t, refusal, "database assign", "DATABASE", database)...)
	next.serve("server", "--database-file", database, "--pool=later=true")
	next.releasesByAdvice(run)
}

func TestLongDisaster_theDatabaseIsRestoredFromADump(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h, database, url := serveWithDatabase(t)
	run := h.eventually("exec", "--queue", "later")
	h.server.stop(syscall.SIGTERM)
	const script = `dump=$("$0" --clean --schema "$1" "$2") && printf %s "$dump" | "$3" -v ON_ERROR_STOP=1 "$2"`
	schema := pgtest.Exec(t, url, "SELECT current_schema()")
	admin := exec.CommandContext(t.Context(), "sh", "-c", script, pgtest.Program(t, "pg_dump"), schema, url, pgtest.Program(t, "psql"))
	if out, err := admin.CombinedOutput(); err != nil {
		t.Fatalf("dump and restore: %v\n%s", err, out)
	}
	h.serve("server", "--database-file", database, "--pool=later=true")
	h.releasesByAdvice(run)
}

func TestLongDisaster_aMachineIsGoneForGood(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h := newLoneTandem(t, "").newServerHome()
	h.serve("server")
	_, node := h.addMachine("--pool=later=sleep 600")
	run := h.eventually("exec", "--queue", "--at-most-once", "later")
	h.await(run, "runs", "--state=running", "-o", "name")
	node.stop(syscall.SIGKILL)
	h.eventually(advised(t, h.awaitAdvice("evict", "explain", run), "evict")...)
	h.await(run, "runs", "--state=lost", "-o", "name")
	h.eventually("check")
}
