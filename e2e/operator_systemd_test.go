//go:build linux

package e2e_test

import (
	"cmp"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// lateAddress runs in the container. The machine gets its address only after the node has failed more
// often than systemd allows by default.
const lateAddress = `
PATH=/opt/tandem/bin:$PATH
systemd-sysusers /deploy/tandem.sysusers
cp /deploy/*.service /etc/systemd/system/
install -m 644 -D -t /etc/tandem /deploy/node.yaml /deploy/registrar.env
echo 'pools: {where: {command: [cat, /proc/self/cgroup], protocol: lines},
  who: {command: [sh, -c, "id; grep CapEff /proc/self/status; cat /etc/tandem/keys/node 2>&1; true"], protocol: lines, user: 60800-61099, tmp: true}}' >>/etc/tandem/node.yaml
sed -i s/:7947/:7948/ /etc/tandem/node.yaml
registrar keys new /etc/tandem/keys && chown -R tandem: /etc/tandem/keys
ip addr add 10.0.0.1 dev lo
systemctl daemon-reload
systemctl start tandem-registrar tandem-node
until [ "$(systemctl show -P NRestarts tandem-node)" -gt 7 ]; do sleep 1; done
ip addr add 10.0.0.4 dev lo
export TANDEM_KEYS=/etc/tandem/keys
registrar wait where --timeout 2m
registrar check --strict
node exec where
node exec who
`

// newRoot returns the files of a container with the commands, the units, and copies of more directories by their paths there.
func newRoot(t *testing.T, more map[string]string) string {
	t.Helper()
	root := t.TempDir()
	dirs := map[string]string{"opt/tandem/bin": bin, "deploy": "../deploy/systemd"}
	maps.Copy(dirs, more)
	for to, from := range dirs {
		if err := os.CopyFS(filepath.Join(root, to), os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestOperator_servesAnAppThatCannotReadTheKeys(t *testing.T) {
	operate(t, "systemd-nspawn", "ip")
	python := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))[0]
	// The container has no network, so it borrows this Python and its packages.
	const where = `import os, sys, pydantic; print(sys.base_prefix, os.path.dirname(pydantic.__path__[0]), sep="\n", end="")`
	out, err := exec.CommandContext(t.Context(), python, "-c", where).Output()
	if err != nil {
		t.Skip("it needs a Python with pydantic in $TANDEM_TEST_PYTHON; .ci/python installs some:", err)
	}
	prefix, packages, _ := strings.Cut(string(out), "\n")
	root := newRoot(t, map[string]string{"test": "testdata/units", "test/tandem": "../clients/python/src/tandem", "test/worker": "../worker"})
	boot(t, root, ". /test/app.sh", "--bind-ro=/usr", "--bind-ro="+prefix+":/opt/python", "--bind-ro="+packages+":/opt/packages")
}

func TestOperator_bootsTheUnits(t *testing.T) {
	operate(t, "systemd-nspawn", "ip")
	out := boot(t, newRoot(t, nil), lateAddress, "--bind-ro=/usr")
	if !strings.Contains(out, "/tandem-node.service/tandem-") {
		t.Errorf("want a job in a control group of its own:\n%s", out)
	}
	if !strings.Contains(out, "uid=6") || !strings.Contains(out, "CapEff:\t0000000000000000") || !strings.Contains(out, "node: Permission denied") {
		t.Errorf("want a job with its own user, and without capabilities and keys:\n%s", out)
	}
}

// boot starts systemd in a container with a network of its own, and returns the output of script, which must succeed
// there. binds are flags of systemd-nspawn, one of which gives the container the /usr of this machine.
func boot(t *testing.T, root, script string, binds ...string) string {
	t.Helper()
	for path, text := range map[string]string{
		"etc/machine-id": strings.Repeat("1", 32), "etc/os-release": "ID=test", "usr/.keep": "", "test.sh": script,
		"etc/systemd/system/test.service": "[Service]\nExecStart=sh -ex /test.sh\nExecStopPost=echo test ended: ${SERVICE_RESULT}\nStandardOutput=append:/out\n",
	} {
		put(t, filepath.Join(root, path), text)
	}
	addExamples(t, root)
	for _, dir := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := os.Symlink("usr/"+dir, filepath.Join(root, dir)); err != nil {
			t.Fatal(err)
		}
	}
	args := append([]string{"systemd-nspawn", "--directory=" + root, "--machine=tandem"}, binds...)
	args = append(args, "--private-network", "--register=no", "--keep-unit", "--link-journal=no", "--boot", "systemd.unit=test.service")
	machine := launch(t, []string{"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1"}, inOwnGroup(t, args...))
	machine.prints(1, "Started.*test.service")
	defer machine.stop(syscall.SIGTERM)
	out := inMinutes(t, "the script ends", func() (string, bool) {
		out, _ := os.ReadFile(filepath.Join(root, "out")) // It may not be there yet.
		return string(out), strings.Contains(string(out), "test ended")
	})
	if !strings.Contains(out, "test ended: success") {
		t.Fatalf("the script has failed:\n%s", out)
	}
	return out
}

// addExamples puts the manual's examples for systemd into /manual of a container.
func addExamples(t *testing.T, root string) {
	t.Helper()
	for _, e := range []struct{ file, page, text string }{
		{"install-archive", "install.md", "systemd-sysusers"},
		{"start-server", "deploy.md", "--now tandem-server"},
		{"join.env", "deploy.md", "TANDEM_JOIN_TOKEN="},
		{"start-join", "deploy.md", "--now tandem-join"},
		{"reload-pools", "deploy.md", "systemctl reload"},
		{"reload-code", "deploy.md", "USR2"},
		{"new-keys", "deploy.md", "keys new"},
		{"certify", "security.md", "openssl req"},
		{"give-keys", "deploy.md", "chown"},
		{"start-registrar", "deploy.md", "--now tandem-registrar"},
	} {
		put(t, filepath.Join(root, "manual", e.file), exampleIn(t, e.page, e.text))
	}
}

// inOwnGroup returns a command that runs in a new control group. That goes with the test, and so do the
// groups that the command makes below it.
func inOwnGroup(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	script := ""
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"} {
		if _, err := os.Stat(mount + "/cgroup.procs"); err != nil {
			continue
		}
		group := mount + "/units-of-tandem-" + strconv.Itoa(os.Getpid())
		script += "mkdir " + group + "; echo $$ >" + group + "/cgroup.procs; "
		t.Cleanup(func() {
			if out, err := exec.Command("find", group, "-type", "d", "-delete").CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	return exec.Command("sh", append([]string{"-ec", script + `exec "$0" "$@"`}, args...)...)
}
