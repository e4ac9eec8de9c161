//go:build unix

package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A batchUser runs commands as ann, on a cluster that has a pool of shells.
type batchUser struct {
	*testing.T
	way, registrar string // The flags that name the cluster.
	nats, dir      string
}

// inBothWays runs test as a node and through a gateway, on one cluster. The two have different names.
func inBothWays(t *testing.T, test func(u *batchUser)) {
	const free = "127.0.0.1:0"
	background := func(f func(context.Context)) {
		ctx, stop := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { f(ctx) })
		t.Cleanup(wg.Wait)
		t.Cleanup(stop)
	}
	ready := make(chan daemon.Ready, 1)
	background(func(ctx context.Context) {
		cfg := daemon.Config{HTTP: free, NATSListen: free, Gossip: free, StopGrace: testkit.Timeout, Ready: func(r daemon.Ready) error { ready <- r; return nil }}
		if err := daemon.Registrar(ctx, cfg); err != nil {
			t.Error(err)
		}
	})
	r := testkit.Receive(t, "the registrar", ready)
	config, gateway := filepath.Join(t.TempDir(), "node.yaml"), fmt.Sprint("127.0.0.1:", testkit.FreePort(t))
	if err := os.WriteFile(config, []byte("pools: {sh: {command: [sh, -c], protocol: lines, workers: 8, accept: {env: [KEY]}}, other: {command: [sh, -c], protocol: lines}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	background(func(ctx context.Context) {
		args := []string{"run", "--config", config, "--join", r.NATSURL, "--http", gateway, "--ring=", "--drain-grace=1s", "--link-timeout=1m", "--log-level=error"}
		cli.Run(ctx, root(), args, io.Discard, t.Output())
	})
	for name, way := range map[string]string{"joined": "--nats=" + r.NATSURL, "gateway": "--gateway=http://" + gateway} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := &batchUser{T: t, way: way + " --as=" + name, registrar: "--registrar=" + r.HTTPURL + " --as=" + name, nats: r.NATSURL, dir: t.TempDir()}
			testkit.Eventually(t, "the cluster is ready", func() bool {
				_, out := u.run("batch")
				code, _ := u.run("exec sh", "--", "true")
				return code == cli.OK && !strings.Contains(out, "may be missing")
			})
			test(u)
		})
	}
}

// run runs a command, and returns all that it prints.
func (u *batchUser) run(command string, more ...string) (cli.Code, string) {
	var out, errOut bytes.Buffer
	code := cli.Run(u.Context(), root(), append(strings.Fields(command+" "+u.way), more...), &out, &errOut)
	return code, out.String() + errOut.String()
}

func (u *batchUser) expect(code cli.Code, pattern, command string, more ...string) string {
	u.Helper()
	got, out := u.run(command, more...)
	if got != code || !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
		u.Fatalf("node %s %q exits %d, and prints\n%s\nwant %d and %s", command, more, got, out, code, pattern)
	}
	return out
}

// each runs exec --each with lines as its list. It returns the first line that the command prints.
func (u *batchUser) each(pattern, flags, script string, lines ...string) string {
	u.Helper()
	list := filepath.Join(u.dir, "list")
	if err := os.WriteFile(list, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		u.Fatal(err)
	}
	out := u.expect(cli.OK, pattern, "exec sh "+flags, "--each", list, "--results", filepath.Join(u.dir, "results"), "--", script, u.dir, "{}")
	first, _, _ := strings.Cut(out, "\n")
	return first
}

func (u *batchUser) awaitCounts(ref, want string) {
	u.Helper()
	testkit.Eventually(u, ref+" has "+want, func() bool {
		var b batches.Batch
		_, out := u.run("batch -o json " + ref)
		return json.Unmarshal([]byte(out), &b) == nil && b.Counts.Text() == want
	})
}

func (u *batchUser) touch(name string) {
	u.Helper()
	if err := os.WriteFile(filepath.Join(u.dir, name), nil, 0o600); err != nil {
		u.Fatal(err)
	}
}

func TestBatch_isFoundByItsLabelAndRepeated(t *testing.T) {
	slow(t)
	inBothWays(t, func(u *batchUser) {
		const script = `test -e "$0/$1" && printf "%s %s" "$1" "$KEY"`
		u.touch("a")
		id := u.each("2 queued", "-d --label decade --env KEY=1", script, "a", "b")
		u.expect(1, "2 runs: 1 ok, 1 error", "wait decade")
		u.expect(0, id+".*2/2 done: 1 ok, 1 error", "batch "+id[len(id)-8:])
		u.expect(0, id, "batch -o name")
		for _, ref := range []string{id, id[len(id)-8:], "decade", "--label decade"} {
			u.expect(0, "^[0-9a-f]{8}\ta 1\n$", "logs "+ref)
		}
		u.expect(0, `"of": "batch"`, "explain -o json decade")
		(&batchUser{T: u.T, way: u.registrar}).expect(0, id, "explain -o json decade")
		u.expect(cli.NotFound, `has the label "decade"`, "wait decade --by nobody")

		u.touch("b")
		u.expect(1, "queued 0 runs.*variables were not kept: KEY", "batch retry decade")
		var own batchState // Both ways share the cluster.
		if _, out := u.run("batch -o json " + id); json.NewDecoder(strings.NewReader(out)).Decode(&own) != nil {
			u.Fatalf("the batch is %s", out)
		}
		u.expect(0, "1 of 2.*exit status 1", "failures --by "+own.By)
		u.expect(cli.NotFound, "no failure is in group", "failures 0123456789ab")
		u.expect(cli.NotFound, "no group has the id", "failures retry 0123456789ab")
		u.expect(0, "would queue 1 run again", "failures retry --env KEY=2 --dry-run --by "+own.By)
		u.expect(0, "would queue 1 run", "batch retry decade --env KEY=2 --dry-run")
		u.expect(0, "queued 1 run.*none had them before: OTHER", "batch retry decade --env KEY=2 --env OTHER=3")
		u.expect(0, "queued 0 runs", "batch retry decade --env KEY=2")
		u.expect(0, "queued 0 runs again; repeated before: 1", "failures retry --env KEY=2 --by "+own.By)
		u.expect(0, "do not count: 1\n2 runs: 2 ok", "wait "+id)
		again := []string{"--each", filepath.Join(u.dir, "list"), "--results", filepath.Join(u.dir, "results"), "--", script, u.dir, "{}"}
		u.expect(cli.Failed, "^[^\n]*nothing was run: 2 jobs.*--again.* batch "+id, "exec sh -d --label decade --env KEY=1", again...)
		u.each("a 1b 2", "-k --env KEY=1", script, "a", "b")
		u.expect(cli.Failed, "nothing was run: 2 jobs.*--again.*--print-skipped", "exec sh -k --env KEY=1", again...)
		u.expect(0, "released runs: 0", "queue release --batch "+id)
	})
}

// stopAt leaves a batch as a command does that has stopped early in a list with so many lines.
func (u *batchUser) stopAt(id string, lines int) {
	u.Helper()
	size := queue.Size{Jobs: lines, Stopped: true}
	if err := size.Batch.UnmarshalText([]byte(id)); err != nil {
		u.Fatal(err)
	}
	top, cmd := root(), &cobra.Command{Use: "size"}
	c := addConnection(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.withCluster(cmd, "size", func(ctx context.Context, to remote.Cluster) error { return to.Batches().SetSize(ctx, size) })
	}
	top.AddCommand(cmd)
	if code := cli.Run(u.Context(), top, strings.Fields("size "+u.way), io.Discard, u.Output()); code != cli.OK {
		u.FailNow()
	}
}

func TestBatch_isNoSuccessUntilEachLineHasARun(t *testing.T) {
	slow(t)
	inBothWays(t, func(u *batchUser) {
		const flags = "-d --label part"
		id := u.each("2 queued", flags, "true", "a", "b")
		u.expect(0, `"size": 2`, "batch -o json "+id)
		u.stopAt(id, 3)
		const lack = "no run was queued for 1 of its 3 jobs"
		u.expect(1, "2 ok.*"+lack+".*repeat the same", "wait part")
		u.expect(0, "unknown, 1 not queued.*2/3 done", "batch "+id)
		u.expect(0, lack, "explain -o json "+id)
		u.expect(0, lack, "batch retry part")
		u.each(id+".*1 skipped", flags, "true", "a")
		u.expect(1, lack, "wait "+id)
		u.each("no longer waits for 1 job", flags, "true", "a", "b")
		u.expect(0, "2 runs: 2 ok", "wait "+id)
		u.stopAt(id, 3)
		u.each(id+".*2 queued", flags, "true", "a", "b", "c", "d")
		u.expect(0, "4 runs: 4 ok", "wait "+id)
	})
}

func TestBatch_isPausedLimitedAndCanceled(t *testing.T) {
	slow(t)
	inBothWays(t, func(u *batchUser) {
		const script = `echo "$1"; until test -e "$0/$1"; do sleep 0.1; done`
		id := u.each("4 queued", "-d --label night -j 1", script, "a", "b", "c", "d")
		u.awaitCounts("night", "3 queued, 1 running")
		u.expect(0, "paused, 1 at once", "batch pause night")
		testkit.Eventually(u, "the first run says which it is", func() bool {
			_, out := u.run("logs night")
			name := regexp.MustCompile("\t([a-d])\n").FindStringSubmatch(out)
			if name != nil {
				u.touch(name[1])
			}
			return name != nil
		})
		u.awaitCounts("night", "3 queued, 1 ok")

		ctx, stop := context.WithCancel(u.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			cli.Run(ctx, root(), strings.Fields("wait night "+u.way), io.Discard, stopAt{"is paused", stop})
		})
		testkit.Eventually(u, "wait says that the batch is paused", func() bool { return ctx.Err() != nil })
		wg.Wait()

		u.expect(0, "paused, 2 at once", "batch limit night 2")
		u.expect(0, "state +[a-z]+, 2 at once", "batch resume "+id)
		u.awaitCounts("night", "1 queued, 2 running, 1 ok")
		u.expect(cli.NotFound, "", "cancel night --all")
		u.expect(0, "canceled 3 runs of batch", "cancel night")
		u.awaitCounts("night", "1 ok, 3 canceled")
		u.expect(0, "queued 0 runs.*left alone: 3; --also canceled", "batch retry night")
		for _, name := range []string{"a", "b", "c", "d"} {
			u.touch(name)
		}
		u.expect(0, "queued 3 runs", "batch retry night --also canceled")
		u.expect(0, "\td\n", "logs -f night")
		u.expect(0, "4 runs: 4 ok", "wait night")
	})
}

// A stopAt is a writer that calls stop when it gets text.
type stopAt struct {
	text string
	stop func()
}

func (s stopAt) Write(data []byte) (int, error) {
	if bytes.Contains(data, []byte(s.text)) {
		s.stop()
	}
	return len(data), nil
}

func TestProgressLine_givesWayToText(t *testing.T) {
	t.Parallel()
	var screen strings.Builder
	p := &progressLine{w: &screen}
	p.show(&batches.Batch{Total: 3, Done: 1, Counts: batches.RunCounts{Queued: 2, OK: 1}, Paused: true})
	p.say("a note\n")
	p.say("")
	want := "^[##########--------------------] paused, 1/3 done: 2 queued, 1 ok^a note\n"
	if got := strings.ReplaceAll(screen.String(), clearLine, "^"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
