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
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// A serverHome is a machine for a server. It keeps the ports that logins and other servers remember.
type serverHome struct {
	*loneTandem
	state, addr string
	ports       []string
	server      *program
}

func (l *loneTandem) newServerHome() *serverHome {
	h := &serverHome{loneTandem: l.withHome(), state: filepath.Join(l.TempDir(), "the state")}
	h.changeAddress()
	return h
}

func (h *serverHome) changeAddress() {
	h.addr = testkit.FreeAddr(h.T)
	h.ports = []string{"--http=" + h.addr, "--gateway=" + testkit.FreeAddr(h.T), "--gossip=" + testkit.FreeAddr(h.T)}
}

// complete adds the flags of this machine to the command of a server.
func (h *serverHome) complete(command ...string) []string {
	return slices.Concat(command, freePorts, h.ports, []string{"--state-dir", h.state, "--queue-for=later"})
}

// serve starts the command of a server, and returns what it has printed when it is up.
func (h *serverHome) serve(command ...string) string {
	h.Helper()
	h.server = h.start(h.complete(command...)...)
	h.server.prints(1, `^  td (token login|login \S+ --token)`)
	return strings.Join(h.server.printed(), "\n")
}

// eventually repeats a command until it succeeds, and returns its output.
func (l *loneTandem) eventually(args ...string) (out string) {
	l.Helper()
	askUntil(l.T, strings.Join(args, " "), func() bool {
		stdout, errOut, code := l.run(args...)
		out = strings.TrimSpace(stdout)
		if code != 0 {
			l.Log(out, errOut)
		}
		return code == 0
	})
	return out
}

// backUp queues a run that no pool takes yet, and then makes a backup.
func (h *serverHome) backUp(flags ...string) (file, run string) {
	h.Helper()
	file = filepath.Join(h.TempDir(), "cluster.backup")
	run = h.eventually("exec", "--queue", "later")
	h.eventually(append([]string{"backup", file}, flags...)...)
	return file, run
}

// copyFrom copies a part of the state directory of another machine.
func (h *serverHome) copyFrom(other *serverHome, name string) {
	h.Helper()
	succeed(h.T, os.MkdirAll(h.state, 0o700))
	succeed(h.T, exec.CommandContext(h.Context(), "cp", "-a", other.state+"/"+name, h.state).Run())
}

func (h *serverHome) ledger() string {
	h.Helper()
	text, err := os.ReadFile(filepath.Join(h.state, "keys", "ledger.json"))
	succeed(h.T, err)
	return string(text)
}

// withTwoMore adds two servers to that of h.
func (h *serverHome) withTwoMore() []*serverHome {
	all := []*serverHome{h}
	for _, name := range []string{"old2", "old3"} {
		next := h.newServerHome()
		next.serve(append(advised(h.T, h.eventually("token", "server"), "server --join"), "--name", name)...)
		all = append(all, next)
	}
	h.eventually("check")
	return all
}

// releasesByAdvice checks that a run is on hold, and that the command which check prints lets it succeed.
func (l *loneTandem) releasesByAdvice(run string) {
	l.Helper()
	advice := l.awaitAdvice("queue release", "check")
	l.await(run, "runs", "--state=queued", "-o", "name")
	l.eventually(advised(l.T, advice, "queue release")...)
	l.eventually("wait", run)
}

// newDatabaseFile returns a file with the URL of an empty database.
func newDatabaseFile(t *testing.T) (file, url string) {
	t.Helper()
	file, url = filepath.Join(t.TempDir(), "database"), pgtest.URL(t)
	succeed(t, os.WriteFile(file, []byte(url), 0o600))
	return file, url
}

func TestRestore_onASpareMachineLeavesTheClusterAlone(t *testing.T) {
	t.Parallel()
	live := newLoneTandem(t, "").newServerHome()
	live.serve("server", "--name=old1")
	file, run := live.backUp("--with-keys")
	token := live.eventually("token", "login", "ann", "-o", "name")
	ann := live.withHome()
	ann.expect(0, ``, "login", live.addr, "--token", token)
	ann.expect(7, `scope admin`, "backup", file, "--with-keys")
	before := live.ledger()
	for _, copied := range []string{"", "keys", "."} {
		spare := live.newServerHome()
		if copied != "" {
			spare.copyFrom(live, copied)
		}
		spare.expect(0, ``, "restore", file, "--replace", "--state-dir", spare.state)
		spare.expect(2, `not restored from the same backup`, spare.complete("server", "--join", live.addr)...)
		spare.serve("server")
		spare.expect(0, spare.addr, advised(t, spare.eventually("token", "login", "bob", "--scope=admin", "--state-dir", spare.state), "login")...)
		spare.await(run, "runs", "-o", "name")
		spare.eventually("cancel", run)
		if strings.Contains(spare.ledger(), "old1") || live.ledger() != before {
			t.Fatalf("with a copy of %q, the ledgers are %s and %s", copied, spare.ledger(), live.ledger())
		}
		live.expect(0, `^old1\n$`, "registrar", "members", "-o", "name")
		live.expect(0, run, "runs", "--state=queued", "-o", "name")
		spare.server.stop(syscall.SIGKILL)
	}
}

func TestLongRestore_ofThreeServersWithCopiedKeys(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	first := newLoneTandem(t, "").newServerHome()
	first.serve("server", "--name=old1")
	old := first.withTwoMore()
	file, run := first.backUp()
	for _, h := range old {
		h.server.stop(syscall.SIGKILL)
	}

	// In place, they find each other by themselves, also one that has lost its disk and gets the keys of another.
	succeed(t, os.RemoveAll(old[2].state))
	old[2].copyFrom(first, "keys")
	for _, h := range old {
		h.expect(0, ``, "restore", file, "--replace", "--state-dir", h.state)
		h.serve("server", "--pool=later=true")
	}
	first.await(`^(old[123]\n){3}$`, "registrar", "members", "-o", "name")
	first.releasesByAdvice(run)
	for _, h := range old {
		h.server.stop(syscall.SIGKILL)
	}

	command := []string{"server"}
	for i := range 3 {
		h := first.newServerHome()
		h.copyFrom(first, "keys")
		h.expect(0, ``, "restore", file, "--state-dir", h.state)
		banner := h.serve(append(command, "--pool=later=true")...)
		if i == 0 {
			command = advised(t, banner, "server --join")
			first.expect(0, ``, advised(t, banner, "login")...)
		}
	}
	first.await(`^(\S+\n){3}$`, "registrar", "members", "-o", "name")
	first.releasesByAdvice(run)
	first.eventually("check", "--strict")
}

func TestLongRestore_ofThreeServersIntoADatabase(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	used, _ := newDatabaseFile(t)
	empty, _ := newDatabaseFile(t)
	old := newLoneTandem(t, "").newServerHome()
	old.serve("server", "--database-file", used)
	file, run := old.backUp("--with-keys")
	_, notes, _ := old.run("restore", file, "--database-file", empty)
	command := []string{"server"}
	for i := range 3 {
		h := old.newServerHome()
		h.expect(0, ``, advised(t, notes, "restore", "DIR", h.state)...)
		if i == 0 {
			h.expect(2, `would start a second cluster`, h.complete("server", "--database-file", used)...)
		}
		banner := h.serve(append(command, "--database-file", empty, "--pool=later=true")...)
		if i == 0 {
			command = advised(t, banner, "server --join")
			old.expect(0, ``, advised(t, banner, "login")...)
		}
	}
	old.await(`^(\S+\n){3}$`, "registrar", "members", "-o", "name")
	old.releasesByAdvice(run)
	old.eventually("check", "--strict")
}
