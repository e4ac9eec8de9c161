//go:build unix

package node

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestCommands_passTheOptionsOfBackgroundWork(t *testing.T) {
	slow(t)
	inBothWays(t, func(u *batchUser) {
		u.checkRetries()
		u.checkUniqueAndAfter()
		u.checkIDAndRetry()
		u.checkTree()
		_, owner, _ := strings.Cut(u.way, "--as=")
		u.expect(0, "", "schedule add night sh --cron @yearly", "--", "true")
		u.expect(0, "node schedule resume night --by "+owner, "cancel --by "+owner)
	})
}

// start runs exec -d, and returns the id that it prints.
func (u *batchUser) start(flags, script string) string {
	u.Helper()
	return u.expect(0, "^[-0-9a-f]{36}\n", "exec sh -d "+flags, "--", script)[:36]
}

func (u *batchUser) checkRetries() {
	const flags, script = "--retries 2 --retry-delay 1ms", `echo "try $TANDEM_ATTEMPT"; test "$TANDEM_ATTEMPT" = 2`
	id := u.start(flags, script)
	u.expect(0, "", "wait "+id)
	u.expect(0, "^try 2\n$", "logs "+id)
	u.expect(0, "^try 1\n$", "logs --attempt 1 "+id)
	u.expect(cli.NotFound, "its latest is 2", "logs --attempt 3 "+id)
	u.expect(0, `ok \(attempt 2 of 3\)`, "runs -o table --tree "+id[28:])
	u.expect(0, "attempt 1 on .*: error", "explain -o table "+id)
	(&batchUser{T: u.T, way: u.registrar}).expect(0, `"attempts"`, "explain -o json "+id)
	u.each("^try 2\n", flags, "sleep 0.2; "+script, "a")
	u.expect(1, "^try 1\n", "exec sh --retry-on timeout "+flags, "--", script)
}

func (u *batchUser) checkUniqueAndAfter() {
	first := u.start("--unique doc --delay 1h --priority 1", "true")
	u.expect(0, "^"+first+"\nnothing was queued", "exec sh -d --unique doc", "--", "false")
	u.expect(cli.Usage, first+" of another function, sh/run.*nothing was queued", "exec other -d --unique doc", "--", "true")

	ctx, interrupt := context.WithCancel(u.Context())
	defer interrupt()
	cli.Run(ctx, root(), strings.Fields("exec sh --unique doc "+u.way+" -- true"), io.Discard, stopAt{"nothing was queued", interrupt})
	u.expect(0, first[28:]+`[^\n]*due in`, "ps -o table")

	after := u.start("--after-any --after "+first[28:], `echo "$TANDEM_AFTER_STATE"`)
	u.expect(0, "", "cancel "+first)
	u.expect(0, "^canceled\n", "attach "+after)
	u.expect(cli.NotFound, "", "exec sh -d --after 3f2a91c4", "--", "true")
	u.expect(cli.Usage, "", "exec sh -d --after "+identity.New().String(), "--", "true")
}

func (u *batchUser) checkIDAndRetry() {
	id := identity.New().String()
	for range 2 {
		u.expect(0, "^"+id, "exec sh -d --env KEY=3 --id "+id, "--", `exit "$KEY"`)
	}
	u.expect(cli.Usage, "", "exec sh -d --id "+id, "--", "true")
	u.expect(3, "", "wait "+id)
	u.expect(1, "KEY.*--env gives", "retry "+id)
	repeat := u.expect(0, "^[-0-9a-f]{36}\n$", "retry --env KEY=0 "+id[28:])
	u.expect(0, "^"+repeat+"nothing was queued", "retry --env KEY=0 "+id)
	u.expect(0, "", "wait "+repeat)
}

func (u *batchUser) checkTree() {
	id := u.start("--queue", "true")
	u.expect(0, "", "wait --tree "+id)
	child := u.queueChild(id, `echo "$TANDEM_JOB_REPORT progress 3/10 pages" >&2; exec sleep 600`)
	testkit.Eventually(u, "runs shows the progress", func() bool {
		_, out := u.run("runs -o table --tree " + id)
		return strings.Contains(out, "running (3/10 pages)")
	})
	u.expect(0, "node cancel --tree "+id, "cancel "+id)
	u.expect(cli.Timeout, "", "wait --timeout 300ms --tree "+id)
	u.expect(0, "", "cancel --reason stop --tree "+id[28:])
	u.expect(1, child+".*: stop\n2 runs: 1 ok, 1 canceled", "wait --timeout 1m --tree "+id)
}

// queueChild queues a run as the job of parent would, and returns the last digits of its id.
func (u *batchUser) queueChild(parent, script string) string {
	var list journal.RunList
	if err := json.NewDecoder(strings.NewReader(u.expect(0, parent, "runs -o json --tree "+parent))).Decode(&list); err != nil {
		u.Fatal(err)
	}
	n, err := cluster.Start(testkit.Soon(u), cluster.Config{Join: u.nats})
	if err != nil {
		u.Fatal(err)
	}
	defer n.Close()
	spec := job.Spec{Endpoint: "run", Program: &job.ExecArgs{Args: [][]byte{[]byte(script)}}, NoInput: true, Unattended: runs.Forever, Parent: list.Runs[0].ID}
	run, err := runs.Starter{Node: n}.Queue(n.Internal(door.Key{}).As(testkit.Soon(u), list.Runs[0].By, identity.New()), "sh", spec)
	if err != nil {
		u.Fatal(err)
	}
	return journal.Short(run.ID)
}

func TestProgressLine_keepsTheTextOfAJobOnOneLine(t *testing.T) {
	t.Parallel()
	var screen strings.Builder
	p := &progressLine{w: &screen}
	p.showText("")
	p.showText("\x1b\n" + strings.Repeat("語", 80))
	if got, want := screen.String(), clearLine+"\ufffd "+strings.Repeat("語", 38); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExec_leavesTheWordsAboutRepeatsToTheServers(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]runopt.Policy{"--at-least-once": {AtLeastOnce: true}, "--at-most-once": {NoRetries: true}} {
		var e execution
		cmd := execCommand()
		e.connection = addConnection(new(cobra.Command))
		e.Name = "ann"
		err := errors.Join(cmd.ParseFlags([]string{flag}), e.parse(cmd, []string{"shop/mail"}))
		if err != nil || e.job.Policy() != want || !e.job.Queue {
			t.Errorf("%s gives %+v, %v", flag, e.job.Options, err)
		}
	}
}
