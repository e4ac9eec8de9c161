//go:build unix

package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// It follows "Move from state directories" in docs/postgresql.md.
func TestLongMove_ofServersToCopiesWithoutState(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, store := range []string{"postgresql", "built-in"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			admin := newLoneTandem(t, "").withHome()
			database, _ := newDatabaseFile(t)
			withDatabase := []string{"--database-file", database}
			homes := []*serverHome{admin.newServerHome(), admin.newServerHome()}
			serve := func(h *serverHome, command ...string) {
				h.ports = append(h.ports, "--nats-listen="+testkit.FreeAddr(t)) // Machines may come back there.
				if store == "postgresql" {
					command = append(command, withDatabase...)
				}
				h.server = h.start(h.complete(command...)...)
				h.server.prints(1, `^  dashboard `)
			}
			serve(homes[0], "server", "--name=a")
			admin.eventually(strings.Fields(homes[0].server.prints(1, `^  td (login \S+ --token \S+)$`)[1])...)
			serve(homes[1], append(strings.Fields(admin.eventually("token", "server"))[1:], "--name=b")...)
			join := slices.Clip(strings.Fields(admin.eventually("token", "join"))[1:])
			awaitJoin(admin.withHome().start(append(join, "--name=gpu", "--pool=sh=sh -c")...))
			revoked := strings.Fields(admin.eventually("token", "login", "bob"))[1:]
			admin.eventually("token", "revoke", "bob")
			run := admin.eventually("exec", "--queue", "later")

			for _, h := range homes {
				h.server.signal(syscall.SIGTERM)
			}
			for _, h := range homes {
				h.server.wait()
			}
			const secret = "TANDEM_SECRET=5f1c09be7a3d48e2b6c0917fd4a85e23"
			for _, h := range homes {
				h.env = append(h.env, secret)
				if store == "built-in" {
					h.expect(1, `not in the database`, h.complete("server", "--database-file", database)...)
					h.expect(0, `RECORDS`, "database", "move", h.state, "--database-file", database)
				}
			}
			for _, h := range homes {
				h.server = h.start(h.complete("server", "--database-file", database)...)
			}
			for _, h := range homes {
				h.server.prints(1, `keys moved into the database`)
				h.server.prints(1, `^  dashboard `)
			}
			admin.awaitMoved(homes, database)

			admin.await(run, "runs", "--state=queued", "-o", "name")
			admin.eventually("exec", "sh", "--", "true") // On the machine that has kept running.
			admin.withHome().expect(7, `revoked`, revoked...)
			late := admin.withHome()
			late.env = append(late.env, secret)
			awaitJoin(late.start(append(join, "--name=late", `--pool=later=sh -c 'test -z "$TANDEM_SECRET"'`)...))
			admin.eventually("wait", run)
			admin.managesCopies()
		})
	}
}

// awaitMoved replaces the servers with one copy that has no directory, at the address of the first.
func (l *loneTandem) awaitMoved(homes []*serverHome, database string) {
	l.Helper()
	for _, h := range homes {
		h.server.stop(syscall.SIGTERM)
		succeed(l.T, os.RemoveAll(h.state))
	}
	h, home := homes[0], l.TempDir() // Its servers with a directory may have written to their home.
	h.env = append(h.env, "HOME="+home)
	h.server = h.start(slices.Concat([]string{"server", "--database-file", database, "--queue-for=later", `--pool=own=sh -c`}, freePorts, h.ports)...)
	h.server.prints(1, `^  dashboard `)
	l.Cleanup(func() { h.server.stop(syscall.SIGTERM) })
	// To hide them from jobs, it creates the directories in which keys may appear later.
	if files, _, _ := runCommand(l.T, nil, exec.CommandContext(soon(l.T), "find", home, "-path", "*/.local/*", "!", "-type", "d")); files != "" {
		l.Errorf("the copy has written to its home: %s", files)
	}
	keys := h.server.prints(1, `"keys are open".*"path":"([^"]+)"`)[1]
	l.expect(0, ``, "keys", "rotate", "--step=add", keys)
}

// managesCopies uses the commands that work on the state directory of a server, through a login.
func (l *loneTandem) managesCopies() {
	l.Helper()
	l.eventually("exec", "own", "--", `test -z "$TANDEM_SECRET"`)
	l.expect(0, `admin`, "token", "list")
	l.expect(0, `^td login `, "token", "login", "carol")
	l.expect(0, `carol`, "token", "revoke", "carol")
	l.expect(0, `gpu`, "machines", "cordon", "gpu")
	l.expect(0, `late`, "machines", "remove", "late")
	backup := filepath.Join(l.TempDir(), "backup")
	l.expect(0, ``, "backup", backup, "--with-keys")
	l.expect(0, ``, "restore", backup, "--only=keys", "--state-dir", l.TempDir())
}

func awaitJoin(machine *program) *program {
	machine.prints(1, `"joined the cluster"`)
	return machine
}
