package node

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

const (
	demoTimeout = time.Minute // for all steps
	demoPool    = "family"

	// demoScript starts two children, and one that leaves its parent. Each line ends with the id of a process.
	demoScript = `echo "the program has pid $$"; ` +
		`sleep 600 & echo "its first child has pid $!"; ` +
		`sleep 600 & echo "its second child has pid $!"; ` +
		`(sleep 600 & echo "a child that has left its parent has pid $!"); wait`
	demoProcesses = 4
)

// A demo runs commands against a local cluster, as a user would.
type demo struct {
	out io.Writer
	env []string
}

func demoCommand() *cobra.Command {
	l := &local{
		isTandem: true, nodes: 2, http: anyPort, nats: anyPort, gateway: anyPort, realm: identity.DefaultRealm, actions: true,
		poolFlags: []string{demoPool + "=" + cli.Quote("sh", "-c", demoScript)},
	}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show how work starts on another node, and how it is stopped",
		Long: `Start a cluster on this machine, run a program with child processes on one of its nodes,
cancel it, and check that none of these processes is left. Each step is a real command.`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, args []string) error {
			d := &demo{out: cmd.OutOrStdout()}
			d.say("Starting a cluster on this machine: a registrar and two nodes, each in its own process.")
			l.demo = func(ctx context.Context, ready daemon.Ready) error { return d.run(ctx, ready, l.keep) }
			return l.run(cmd, args)
		},
	}
	cmd.Flags().BoolVar(&l.keep, "keep", false, "keep the cluster until Ctrl-C, and print the address of its dashboard")
	return cmd
}

// run shows a cancel in the cluster with that registrar. If keep is set, the cluster stays afterwards.
func (d *demo) run(ctx context.Context, ready daemon.Ready, keep bool) error {
	ctx, stop := context.WithTimeout(ctx, demoTimeout)
	defer stop()
	d.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TANDEM_") })
	d.env = append(d.env, clusterVar+"="+ready.NATSURL, "REGISTRAR_ADDR="+ready.HTTPURL)

	d.say("\nBob runs a program on one of the nodes. It starts three more processes.")
	var verdict bytes.Buffer
	bob, err := d.command(ctx, "exec", demoPool, "--as", "bob")
	if err != nil {
		return err
	}
	bob.Stderr = &verdict
	pids, err := d.startProgram(bob)
	if err != nil {
		stop()
		return fmt.Errorf("the program has not started: %w: %s", errors.Join(err, bob.Wait()), &verdict)
	}
	id, err := d.cancel(ctx, pids)
	if err != nil {
		stop()
		return errors.Join(err, bob.Wait())
	}
	_ = bob.Wait() // It fails, and says why.
	first, _, _ := strings.Cut(verdict.String(), "\n")
	d.say("\nBob's command has ended, and tells him who stopped it and why:\n\n  " + first)
	if !strings.Contains(first, "canceled by alice") {
		return errors.New("the command of Bob has not learned who canceled it")
	}
	d.say("\nAnyone can ask later, too.")
	if _, err := d.show(ctx, "explain", id); err != nil {
		return err
	}
	d.say("")
	if !keep {
		d.say(cli.Named("Next, run your own program:  tandem local --pool gzip=gzip\nOr look at the dashboard:    tandem demo --keep"))
	}
	return nil
}

// cancel lists and cancels the job whose processes are pids, checks that they are gone, and returns the job's id.
func (d *demo) cancel(ctx context.Context, pids []int) (id string, err error) {
	d.say("\nAlice sees it, and stops Bob's work by his name.")
	list, err := d.show(ctx, "ps")
	if err != nil {
		return "", err
	}
	_, rows, _ := strings.Cut(list, "\n")
	id, _, _ = strings.Cut(rows, " ")
	if running := alive(pids); len(running) != len(pids) {
		return "", fmt.Errorf("only the processes %v of %v run", running, pids)
	}
	if _, err := d.show(ctx, "cancel", "--by", "bob", "--as", "alice", "--reason", "we need the machine"); err != nil {
		return "", err
	}
	if left := alive(pids); len(left) > 0 {
		return "", fmt.Errorf("the cancel has returned, but the processes %v still run", left)
	}
	d.say(fmt.Sprintf("\nNothing is left: all %d processes were gone when the cancel returned.", len(pids)))
	return id, nil
}

// startProgram starts the command that runs demoScript, and returns the ids of the script's processes.
func (d *demo) startProgram(cmd *exec.Cmd) (pids []int, err error) {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	for lines := bufio.NewScanner(out); len(pids) < demoProcesses; {
		if !lines.Scan() {
			return nil, io.ErrUnexpectedEOF
		}
		line := lines.Text()
		d.say("  " + line)
		pid, err := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// command prints a command of this program, and returns it.
func (d *demo) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	d.say("\n  $ " + cli.CalledAs() + " " + cli.Quote(args...))
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Args[0] = cli.CalledAs()
	cmd.Env = d.env
	return cmd, nil
}

// show runs a command of this program, and prints it with its output.
func (d *demo) show(ctx context.Context, args ...string) (output string, err error) {
	cmd, err := d.command(ctx, args...)
	if err != nil {
		return "", err
	}
	var out, notes bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &notes
	err = cmd.Run()
	for line := range strings.Lines(out.String()) {
		d.say("  " + strings.TrimRight(line, "\n"))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", args[0], err, &notes)
	}
	return out.String(), nil
}

func (d *demo) say(text string) { fmt.Fprintln(d.out, text) }

// alive returns those of pids that a process has.
func alive(pids []int) (running []int) {
	for _, pid := range pids {
		if p, err := os.FindProcess(pid); err == nil {
			if p.Signal(syscall.Signal(0)) == nil {
				running = append(running, pid)
			}
			_ = p.Release() // It only closes a handle.
		}
	}
	return running
}
