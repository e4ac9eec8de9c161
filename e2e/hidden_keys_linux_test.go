package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
)

func TestJoin_hidesTheKeysOfANewMachineFromTheJobsOfRoot(t *testing.T) {
	t.Parallel()
	if err := exec.Command("unshare", "--mount", "setpriv", "--bounding-set=-sys_admin", "true").Run(); err != nil {
		t.Skip("it needs root with CAP_SYS_ADMIN, unshare and setpriv:", err)
	}
	a := newLoneTandem(t, "").withHome()
	b := a.withHome()
	server := a.start(append([]string{"server", "--pool", "onserver=sh -c"}, freePorts...)...)
	printed := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	server.prints(1, `^  td login `)
	a.expect(0, `^hidden\n$`, "exec", "onserver", "--", "cat ~/.local/state/tandem/server/keys/node 2>/dev/null || echo hidden")

	token := filepath.Join(t.TempDir(), "token")
	succeed(t, os.WriteFile(token, []byte(printed[3]), 0o600))
	state := filepath.Join(t.TempDir(), "state")
	root, err := nodeserver.ScratchRoot()
	succeed(t, err)
	scratch, err := os.MkdirTemp(root, "test-") //nolint:usetesting // It must be where a copy without state has its own.
	succeed(t, err)
	defer os.RemoveAll(scratch)
	succeed(t, os.WriteFile(scratch+"/copy", []byte("key"), 0o600))
	// check starts the machine with a pool of that name, and expects that its jobs can read these files.
	check := func(pool, readable string, before []string, flags ...string) *program {
		t.Helper()
		args := append(before, filepath.Join(b.dir, "td"), "join", printed[1], "--token-file", token, "--state-dir", state, "--pool", pool+"=sh -c")
		machine := launch(t, b.env, exec.Command("env", append(args, flags...)...))
		machine.prints(1, `"joined the cluster"`)
		a.expect(0, `^`+readable+`end\n$`, "exec", pool, "--", `grep -sl . `+state+`/keys/node `+token+` `+scratch+`/copy | sed 's,.*/,,'; echo end`)
		machine.stop(syscall.SIGTERM)
		return machine
	}
	const both = `node\ntoken\ncopy\n`
	check("new", "", nil)
	check("out", both, []string{"TANDEM_HIDE_KEYS=false"})
	check("unable", both, []string{"setpriv", "--bounding-set=-sys_admin"}).prints(1, `cannot hide the keys.*lacks CAP_SYS_ADMIN`)
	succeed(t, os.Remove(filepath.Join(state, "hide-keys"))) // As an earlier release has left the directory.
	check("earlier", both, nil).prints(1, `jobs can read the keys`)
	check("in", "", nil, "--hide-keys")
}
