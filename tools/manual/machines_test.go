//go:build linux

package manual

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/terminal"
)

// network makes the machines, and stays until its input ends. It is the first process of a namespace, so the kernel then
// ends all that a page has started.
const network = `set -e
mount -t tmpfs none /run
ip link add switch up type bridge
echo 127.0.0.1 localhost >hosts
n=0
for m in a b c; do
	n=$((n + 1))
	mkdir -p $m/.tmp
	ip netns add $m
	ip link add to-$m up master switch type veth peer name eth0 netns $m
	ip -n $m address add 10.0.0.$n/24 dev eth0
	ip -n $m link set lo up
	ip -n $m link set eth0 up
	ip -n $m route add default dev eth0
	echo 10.0.0.$n $m.example $m >>hosts
done
mount --bind hosts /etc/hosts
echo ready
cat`

// shell runs the command $2 on the machine $1, with the variables and the directory that its last command has left.
// $3 says whether the command keeps running, in a terminal of its own.
const shell = `hostname "$1"
cd
. ~/.shell 2>/dev/null
set -a
eval "$2"
status=$?
$3 || { export -p; printf 'cd %q\n' "$PWD"; } >~/.shell
exit $status`

// machines are the three machines of a page.
type machines struct {
	dir string // It has their home directories.
	pid int    // of a process in their namespaces
	env []string
}

func startMachines(t *testing.T, env []string) *machines {
	t.Helper()
	dir, err := os.MkdirTemp("", "manual") //nolint:usetesting // The name of the test would make the paths of sockets too long.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var log testkit.Log
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child", "sh", "-c", network)
	cmd.Dir, cmd.Stderr = dir, &log
	in, _ := cmd.StdinPipe() // These fail only if no file can be opened, and then Start does, too.
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("make the machines: %s", &log)
	}
	return &machines{dir, cmd.Process.Pid, env}
}

// A process is a command on a machine.
type process struct {
	text   string
	pid    int
	output testkit.Log
	ended  chan struct{}
	err    error // It is set before ended is closed.
}

// start starts a command in a process group of its own, as a terminal does.
func (m *machines) start(t *testing.T, machine, text string, keepsRunning bool) *process {
	t.Helper()
	home, p := filepath.Join(m.dir, machine), &process{text: text, ended: make(chan struct{})}
	args := []string{
		"--ignore-signal=INT", // nsenter must outlast Ctrl-C, so that its end is that of the command.
		"nsenter", "--target", strconv.Itoa(m.pid), "--mount", fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", m.pid),
		"env", "--default-signal=INT",
		"nsenter", "--net=/run/netns/" + machine, "unshare", "--uts",
		"bash", "-c", shell, "bash", machine, text, strconv.FormatBool(keepsRunning),
	}
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "env", args...)
	cmd.Env = append([]string{"HOME=" + home, "TMPDIR=" + home + "/.tmp", "USER=ann", "LOGNAME=ann", "LANG=C.UTF-8"}, m.env...)
	cmd.Stdout = &p.output
	cmd.Stderr = &p.output
	if keepsRunning && strings.Contains(text, "tandem server") { // It prints its first tokens only to a terminal.
		screen, output := terminal.Open(t)
		defer output.Close()
		cmd.Stdout = output
		go func() { // It ends with the machines at the latest.
			defer screen.Close()
			_, _ = io.Copy(&p.output, screen) // The end of a terminal is an error.
		}()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.pid = cmd.Process.Pid
	go func() { // It ends with the machines at the latest.
		p.err = cmd.Wait()
		close(p.ended)
	}()
	return p
}

func (p *process) interrupt() { _ = syscall.Kill(-p.pid, syscall.SIGINT) } // It may have ended.
