package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A keyedCluster is a directory with keys and a settings file, and a cluster of one node that runs in it.
type keyedCluster struct {
	*program
	dir, tmp, gateway string
	env               []string // For commands that use the cluster.
}

// nodeSecret is in the environment of the node.
const nodeSecret = "variable-of-the-node"

// unprivileged returns the start of a command line that runs as another user than root, with these
// capabilities, as a unit of systemd does.
func unprivileged(t *testing.T, capabilities string) []string {
	t.Helper()
	if os.Geteuid() != 0 && capabilities == "-all" {
		return nil
	}
	if _, err := exec.LookPath("setpriv"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and setpriv")
	}
	return []string{"setpriv", "--reuid=60700", "--regid=60700", "--groups=60701", "--inh-caps=" + capabilities, "--ambient-caps=" + capabilities}
}

// startKeyed starts node local with these settings. prefix comes before the command, and may be empty.
func startKeyed(t *testing.T, prefix []string, settings string) *keyedCluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "tandem-keyed-") //nolint:usetesting // Other users cannot enter t.TempDir.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &keyedCluster{dir: dir, tmp: filepath.Join(dir, "tmp")}
	script := `chmod 755 . "$0" && mkdir -m 1777 tmp && printf %s "$1" >node.yaml && "$0/registrar" keys new keys && rm keys/ca.*`
	if len(prefix) > 0 { // As in a pod, the node reads its keys through a supplementary group.
		script += " && chgrp -R 60701 keys && chmod -R g+rX keys"
	}
	setup := exec.Command("sh", "-c", script, bin, settings)
	setup.Dir = dir
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	args := append(prefix, filepath.Join(bin, "node"), "local", "--nodes=1", "--keys=keys", "--config=node.yaml")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	s.program = launch(t, []string{"TMPDIR=" + s.tmp, "SECRET=" + nodeSecret}, cmd)
	return s
}

// waitForPool waits until the cluster has the pool shell.
func (s *keyedCluster) waitForPool() {
	s.t.Helper()
	registrar := s.prints(1, `^  registrar +pid \d+ +(http://\S+) +(nats://\S+)$`)
	s.gateway = s.prints(1, `^  gateway +in node-1 +(http://\S+)$`)[1]
	s.env = []string{"TANDEM_KEYS=" + filepath.Join(s.dir, "keys"), "REGISTRAR_ADDR=" + registrar[1], "TANDEM_CLUSTER=" + registrar[2]}
	s.prints(1, `actor registered +shell`)
}

// documented returns the first settings below a heading of docs/pools.md.
func documented(t *testing.T, heading string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/pools.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile("(?s)# " + heading + "\n.*?```yaml\n(.*?)```").FindSubmatch(page)[1])
}

// withUsers returns the documented settings for a pool shell, without the limits.
func withUsers(t *testing.T) string {
	t.Helper()
	return strings.NewReplacer("sort:", "shell:", "[sort]", "[sh, -c]", "limits:", "# limits:").Replace(documented(t, "Rights of jobs"))
}

// withBubblewrap returns the documented settings, and how to start a node for them.
func withBubblewrap(t *testing.T) (prefix []string, settings string) {
	t.Helper()
	prefix = unprivileged(t, "-all")
	try := append(prefix, "bwrap", "--unshare-all", "--ro-bind", "/", "/", "--proc", "/proc", "true")
	if out, err := exec.Command(try[0], try[1:]...).CombinedOutput(); err != nil {
		t.Skipf("needs bubblewrap and user namespaces: %v: %s", err, out)
	}
	return prefix, documented(t, "Bubblewrap")
}

func TestRights_jobFindsNoSecrets(t *testing.T) {
	t.Parallel()
	for name, setup := range map[string]func(*testing.T) ([]string, string){
		"root": func(t *testing.T) ([]string, string) {
			if os.Geteuid() != 0 {
				t.Skip("needs root")
			}
			return nil, withUsers(t)
		},
		"capabilities": func(t *testing.T) ([]string, string) { return unprivileged(t, "+setuid,+setgid,+kill"), withUsers(t) },
		"bubblewrap":   withBubblewrap,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			prefix, settings := setup(t)
			s := startKeyed(t, prefix, settings+"    workers: 2\n")
			s.waitForPool()
			other := start(t, s.env, "node", "exec", "shell", "--", `n=other; echo $n-text | tee $n-name >/tmp/$TANDEM_JOB_ID; echo id $TANDEM_JOB_ID; exec sleep 600`)
			id := other.prints(1, `^id (\S+)`)[1]
			defer os.Remove("/tmp/" + id)
			found, _, _ := run(t, s.env, "node", "exec", "shell", "--", fmt.Sprintf(
				`env; grep Cap /proc/self/status; ls -R . %s /proc/*/cwd/tmp; ls /proc/*/cwd/; cat %[1]s/keys/* %[1]s/tmp/*/* /tmp/%s /proc/*/environ /proc/*/cwd/other-* /proc/*/root%[1]s/keys/*`, s.dir, id))
			if !strings.Contains(found, "TANDEM_JOB_NODE=node-1") || !strings.Contains(found, "CapPrm:\t0000000000000000") {
				t.Fatalf("the job did not run, or has capabilities:\n%s", found)
			}
			secrets := []string{nodeSecret, "other-name", "other-text", "TANDEM_JOB_ID=" + id}
			for _, file := range []string{"node", "registrar", "tokens"} {
				text, err := os.ReadFile(filepath.Join(s.dir, "keys", file))
				if err != nil {
					t.Fatal(err)
				}
				secrets = append(secrets, regexp.MustCompile(`\S{20,}`).FindAllString(string(text), -1)...)
			}
			for _, secret := range secrets {
				if strings.Contains(found, secret) {
					t.Errorf("the job has found %s", secret)
				}
			}
			if out, errs, code := run(t, s.env, "node", "cancel", id); code != 0 || other.wait() == 0 {
				t.Errorf("cancel by the id that the job has learned: exit code %d\n%s%s", code, out, errs)
			}
			if out, errs, code := run(t, s.env, "node", "explain", id); code != 0 {
				t.Errorf("explain: exit code %d\n%s%s", code, out, errs)
			}
			if left, _ := os.ReadDir(s.tmp); len(left) > 0 || strings.Contains(strings.Join(s.printed(), "\n"), "can read the keys") {
				t.Errorf("the node has warned of its keys, or %v is left", left)
			}
		})
	}
}

func TestRights_cancelLeavesNothingUnderBubblewrap(t *testing.T) {
	t.Parallel()
	prefix, settings := withBubblewrap(t)
	s := startKeyed(t, prefix, settings)
	s.waitForPool()
	seconds := fmt.Sprint("600.", os.Getpid())
	sleepers := func() int {
		return countProcesses("cmdline", func(args string) bool { return args == "sleep\x00"+seconds+"\x00" })
	}
	job := start(t, s.env, "node", "exec", "shell", "--", fmt.Sprintf(`trap "" INT TERM HUP; echo id $TANDEM_JOB_ID; setsid sleep %s & (setsid sleep %[1]s &); sleep %[1]s`, seconds))
	id := job.prints(1, `^id (\S+)`)[1]
	testkit.Eventually(t, "the start of three processes", func() bool { return sleepers() == 3 })
	if _, errs, code := run(t, s.env, "node", "cancel", id); code != 0 || sleepers() > 0 {
		t.Errorf("exit code %d, %d processes left: %s", code, sleepers(), errs)
	}
}

// A pool without a user still gets nothing from a node that may change users, and its files go with a node that is killed.
func TestRights_withoutAUser(t *testing.T) {
	t.Parallel()
	prefix := unprivileged(t, "+setuid,+setgid,+kill")
	s := startKeyed(t, prefix, "pools: {shell: {command: [sh, -c], protocol: lines, tmp: true, inherit: [PATH]}}")
	s.waitForPool()
	kill := func(pid int) {
		job := start(t, s.env, "node", "exec", "shell", "--", "mkdir -p a/b; chmod 0 a; grep -qs . "+s.dir+"/keys/node || grep CapPrm /proc/self/status; exec sleep 600")
		job.prints(1, `CapPrm:\t0+$`)
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the removal of the job's directory", func() bool {
			left, err := os.ReadDir(s.tmp)
			return len(left) == 0 && err == nil
		})
	}
	kill(number(t, s.prints(1, `^  node-1 +pid (\d+) `)[1])) // node local also kills the shims of that node.
	s.prints(1, `node evicted`)
	args := append(prefix, filepath.Join(bin, "node"), "run", "--config", filepath.Join(s.dir, "node.yaml"))
	alone := launch(t, append(s.env, "TMPDIR="+s.tmp), exec.Command(args[0], args[1:]...))
	s.prints(2, `actor registered +shell`)
	kill(alone.cmd.Process.Pid)
}

func TestRights_nodeSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	s := startKeyed(t, unprivileged(t, "-all"), withUsers(t))
	s.prints(1, `pools.shell: user cannot be enforced: this process lacks CAP_SETUID, CAP_SETGID, CAP_KILL`)
	if s.wait() == 0 {
		t.Error("exit code 0")
	}
}

// Clients know the id of their request or run, which is not that of the job.
func TestRights_jobKnowsItsRequestAndRun(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.yaml")
	put(t, file, "pools: {shell: {command: [sh, -c, 'echo for $TANDEM_JOB_CALLER_ID >&2; echo for $TANDEM_JOB_CALLER_ID'], protocol: lines}}")
	l := localWith(t, nil, "--config", file)
	testkit.Eventually(t, "the pool", func() bool { return strings.Contains(strings.Join(l.printed(), "\n"), "actor registered  shell") })
	resp := l.post("/v1/actors/shell/run", "{}")
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil || !strings.Contains(string(body), `"for `+resp.Header.Get("X-Tandem-Context")+`"`) {
		t.Errorf("%v: %s", err, body)
	}
	id, errs, code := run(t, []string{"TANDEM_CLUSTER=" + l.nats, "REGISTRAR_ADDR=" + l.http}, "node", "exec", "-d", "shell")
	if code != 0 {
		t.Fatal(errs)
	}
	l.prints(1, `shell \| for \S*`+strings.TrimSpace(id)+"$")
}

// The pool sort of the example once let callers read any file, such as that of the tokens.
func TestRights_exampleReadsNoFiles(t *testing.T) {
	t.Parallel()
	l := localWith(t, nil, "--config", sample)
	file, err := filepath.Abs(sample)
	if err != nil {
		t.Fatal(err)
	}
	resp := l.post("/v1/actors/sort/run", fmt.Sprintf(`{"args": [%q]}`, file))
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != http.StatusOK || !strings.Contains(string(body), "sort takes only") || strings.Contains(string(body), "countdown") {
		t.Errorf("status %d, %v: %s", resp.StatusCode, err, body)
	}
}
