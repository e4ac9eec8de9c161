package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/forbid"
)

// startAfter starts a command behind the words of before, which may be none.
func (l *loneTandem) startAfter(before []string, args ...string) *program {
	l.Helper()
	return launch(l.T, l.env, exec.Command("env", slices.Concat(before, []string{filepath.Join(l.dir, "td")}, args)...))
}

// expectReadable expects that the jobs of a pool with a shell can read only those of files whose names are in readable.
func (l *loneTandem) expectReadable(pool, readable string, files ...string) {
	l.Helper()
	l.expect(0, `^`+readable+`end\n$`, "exec", pool, "--", `grep -sl . `+strings.Join(files, " ")+` | sed 's,.*/,,'; echo end`)
}

// needs skips the test unless a command succeeds.
func needs(t *testing.T, what string, command ...string) {
	t.Helper()
	if err := exec.Command(command[0], command[1:]...).Run(); err != nil {
		t.Skipf("it needs %s: %v", what, err)
	}
}

// inEachWay runs check for each way of hiding. Its nodes start behind the words of before.
func inEachWay(t *testing.T, check func(t *testing.T, before []string, hasNamespace bool)) {
	for name, setup := range map[string]func(*testing.T) (before []string){
		"root": func(t *testing.T) []string {
			needs(t, "root with CAP_SYS_ADMIN", "unshare", "--mount", "true")
			return nil
		},
		"user": func(t *testing.T) []string {
			before := []string{"unshare", "--user", "--map-user=60750", "--map-group=60750"}
			needs(t, "user namespaces", append(before, "unshare", "--user", "--map-root-user", "--mount", "true")...)
			return before
		},
		"container": func(t *testing.T) []string {
			forbid.NeedLandlock(t)
			forbid.Namespaces(t)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, setup(t), name != "container")
		})
	}
}

func TestJobs_cannotReadTheSecretsOfAnyKindOfNode(t *testing.T) {
	t.Parallel()
	inEachWay(t, checkHiddenSecrets)
}

func TestJobs_cannotReadTheWorkOfOthersWithoutAServer(t *testing.T) {
	t.Parallel()
	inEachWay(t, func(t *testing.T, before []string, _ bool) {
		a := newLoneTandem(t, "").withHome()
		states := strings.TrimPrefix(a.env[0], "HOME=") + "/.local/state/tandem"
		keys := filepath.Join(t.TempDir(), "keys")
		logs, state := t.TempDir(), t.TempDir()
		a.expect(0, ``, "keys", "new", keys)
		a.env = append(a.env, "TANDEM_KEYS="+keys)
		history := states + "/registrars/earlier/history.db"
		succeed(t, os.MkdirAll(filepath.Dir(history), 0o700))
		put(t, history, "work")
		local := a.startAfter(before, "local", "--nodes=1", "--state-dir", state, "--pool=local=sh -c")
		local.prints(1, `find the cluster by themselves`)
		a.expectReadable("local", ``, "-r", state, history)

		for pool, flag := range map[string]string{"home": "--run-log-dir=" + logs, "own": "--state-dir=" + logs + "-notes"} {
			a.startAfter(before, "start", "--pool="+pool+"=sh -c", flag).prints(1, `"actor registered"`)
			a.await(`works`, "exec", pool, "--", "echo works")
			a.expect(0, ``, "wait", a.expect(0, ``, "exec", "-d", pool, "--", "echo output"))
		}
		a.expectReadable("home", ``, "-r", states+"/nodes", logs, history)
		a.expectReadable("own", ``, "-r", logs+"-notes/runs")
		for _, dir := range []string{states + "/nodes", logs, logs + "-notes/runs", state} {
			succeed(t, exec.Command("grep", "-rq", ".", dir).Run()) // There is something to hide.
		}

		a.expect(0, `hint: this is a job, and a node hides its keys`, "exec", "home", "--", filepath.Join(a.dir, "td")+" exec own -- true 2>&1 || true")
	})
}

func TestLocal_takesTheFlagForHiding(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	keys := filepath.Join(t.TempDir(), "keys")
	a.expect(0, ``, "keys", "new", keys)
	a.start("local", "--nodes=1", "--keys", keys, "--hide-keys=false", "--pool=open=sh -c").prints(1, `find the cluster by themselves`)
	a.expectReadable("open", `node\n`, keys+"/node")
}

func TestLocal_hidesLoginsWithLandlockOnlyOnRequest(t *testing.T) {
	t.Parallel()
	forbid.NeedLandlock(t)
	forbid.Namespaces(t)
	a := newLoneTandem(t, "").withHome()
	logins := strings.TrimPrefix(a.env[0], "HOME=") + "/.config/tandem/clusters.json"
	succeed(t, os.MkdirAll(filepath.Dir(logins), 0o700))
	put(t, logins, "{}")
	for readable, flags := range map[string][]string{`clusters.json\n`: nil, ``: {"--hide-keys"}} {
		local := a.start(append([]string{"local", "--nodes=1", "--pool=shell=sh -c"}, flags...)...)
		local.prints(1, `find the cluster by themselves`)
		a.expectReadable("shell", readable, logins)
		local.stop(syscall.SIGTERM)
	}
}

func TestApp_getsNoSecretWhileItIsImported(t *testing.T) {
	t.Parallel()
	inEachWay(t, func(t *testing.T, before []string, _ bool) {
		a := newLoneTandem(t, "").withHome()
		token, python := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "python")
		put(t, token, "token")
		// Another process writes the program, because one that our forks have open for writing cannot start.
		succeed(t, exec.Command("sh", "-c", `printf '#!/bin/sh\neval "$4" >&2\n' >$0; chmod +x $0`, python).Run())
		a.env = append(a.env, "TANDEM_TOKEN_FILE="+token, "TANDEM_SECRET=secret", "TANDEM_DATABASE=database", "OWN=kept")
		app := `echo "sees $OWN$TANDEM_TOKEN_FILE$TANDEM_SECRET$TANDEM_DATABASE$(grep -s . ` + token + `) only"`
		node := a.startAfter(before, "start", "--hide-keys", "--python", python, "--app", app)
		if seen := node.prints(1, `^sees (.*) only$`)[1]; seen != "kept" {
			t.Errorf("the import sees %q", seen)
		}
	})
}

func checkHiddenSecrets(t *testing.T, before []string, hasNamespace bool) {
	a := newLoneTandem(t, "").withHome()
	home := strings.TrimPrefix(a.env[0], "HOME=")
	settings, token := filepath.Join(t.TempDir(), "node.yaml"), filepath.Join(t.TempDir(), "token")
	put(t, settings, "pools: {onserver: {command: [sh, -c], protocol: lines}}")
	server := a.startAfter(before, append([]string{"server", "--config", settings}, freePorts...)...)
	printed := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	server.prints(1, `^  td login `)
	state := filepath.Join(home, ".local/state/tandem/server")
	ofServer := []string{state + "/keys/node", state + "/keys/ca.key", state + "/keys/ca.crt", state + "/history.db"}
	const findsAdmin = `grep -s 'admin~' ~/.config/tandem/clusters.json; echo end`
	a.expectReadable("onserver", `ca.crt\n`, append(ofServer, fmt.Sprintf("/proc/%d/environ", server.cmd.Process.Pid))...)
	a.expect(0, `^end\n$`, "exec", "onserver", "--", findsAdmin)
	a.expect(0, `^cached\n$`, "exec", "onserver", "--", `mkdir -p ~/.cache/a; f=$(mktemp); echo cached >$f; mv $f ~/.cache/a/b; cat ~/.cache/a/b`)

	// A pool that names a login may use it.
	carol := strings.TrimSpace(a.expect(0, `^carol~`, "token", "login", "carol", "-o", "name"))
	a.expect(0, ``, "login", printed[1], "--token", carol, "--name", "carol")
	put(t, settings, "pools: {onserver: {command: [sh, -c], protocol: lines}, named: {command: [sh, -c], protocol: lines, env: {TANDEM_USE: carol}}}")
	server.signal(syscall.SIGUSR1)
	server.prints(1, `started named`)
	a.expect(0, `^called\n$`, "exec", "named", "--", filepath.Join(a.dir, "td")+" exec onserver -- 'echo called'")
	if hasNamespace {
		a.expect(0, `^end\n$`, "exec", "named", "--", findsAdmin)
	} else {
		server.prints(1, `jobs can read all saved logins`)
	}

	// A job with a token of its own verifies the server by the keys that it cannot read.
	withToken := fmt.Sprintf("TANDEM_KEYS=%s/keys TANDEM_GATEWAY=https://%s/gateway TANDEM_TOKEN=%s ", state, printed[1], carol)
	a.expect(0, `^own\n$`, "exec", "onserver", "--", withToken+filepath.Join(a.dir, "td")+" exec named -- 'echo own'")

	// The state directory of a machine has other files, as that of an earlier release may.
	joined := t.TempDir()
	put(t, joined+"/other", "text")
	succeed(t, os.WriteFile(token, []byte(printed[3]), 0o600))
	files := slices.Concat(ofServer[:2], []string{joined + "/keys/node", token})
	if len(before) == 0 {
		root, err := nodeserver.ScratchRoot()
		succeed(t, err)
		scratch, err := os.MkdirTemp(root, "test-") //nolint:usetesting // It must be where a copy without state has its own.
		succeed(t, err)
		defer os.RemoveAll(scratch)
		put(t, scratch+"/copy", "key")
		if hasNamespace { // Landlock hides only the copies that run.
			files = append(files, scratch+"/copy")
		}
	}
	join := []string{"join", printed[1], "--token-file", token, "--state-dir", joined}
	machine := a.startAfter(before, append(join, "--pool=joined=sh -c")...)
	machine.prints(1, `"joined the cluster"`)
	a.expectReadable("joined", ``, files...)
	machine.stop(syscall.SIGTERM)

	machine = a.startAfter(before, append(join, "--pool=open=sh -c", "--hide-keys=false")...)
	machine.prints(1, `jobs can read the keys of this node`)
	machine.prints(1, `"joined the cluster"`)
	a.expectReadable("open", `token\n`, token)

	// This node finds the server of its machine.
	a.startAfter(before, "start", "--pool=beside=sh -c")
	testkit.Eventually(t, "the pool", func() bool {
		_, _, code := a.run("exec", "beside", "--", "true")
		return code == 0
	})
	a.expect(0, `^end\n$`, "exec", "beside", "--", findsAdmin)
	a.expectReadable("beside", ``, ofServer[:2]...)
}

func TestServer_servesWithoutThePoolsFromWhichItCannotHideItsKeys(t *testing.T) {
	t.Parallel()
	forbid.Namespaces(t)
	forbid.Landlock(t)
	a := newLoneTandem(t, "").withHome()
	args := append([]string{"server", "--pool=open=sh -c"}, freePorts...)
	if os.Geteuid() == 0 {
		settings := filepath.Join(t.TempDir(), "node.yaml")
		put(t, settings, "pools: {who: {command: [id, -u], protocol: lines, user: '60700', dir: /}}")
		args = append(args, "--config", settings)
	}
	server := a.start(args...)
	server.prints(1, `"pool refused".*"open".*Landlock: .*give the pool a user`)
	printed := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	server.prints(1, `^  td login `)
	a.expect(3, `open`, "exec", "open", "--", "true")
	if os.Geteuid() == 0 {
		a.expect(0, `^60700\n$`, "exec", "who")
	}

	b := a.withHome()
	join := append(printed, "--pool=warned=echo")
	b.expect(1, `pools.warned: .* cannot be hidden from its jobs`, append(join, "--hide-keys")...)
	machine := b.start(join...)
	machine.prints(1, `jobs can read the keys of this node.*warned`)
	machine.prints(1, `"joined the cluster"`)
	a.expect(0, `^works\n$`, "exec", "warned", "--", "works")

	// Nobody else can use a local cluster, so it need not hide the login of its user.
	local := a.start("local", "--nodes=1", "--pool=say=echo")
	local.prints(1, `find the cluster by themselves`)
	a.expect(0, `^local\n$`, "exec", "say", "--", "local")
}
