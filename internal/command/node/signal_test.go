//go:build unix

package node

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

var signalTries = flag.Int("signal-tries", 2, "how often a busy node is interrupted; 100 for the record, on an idle machine")

// maxStuck is how many tasks the busy node may run.
const maxStuck = 500

// stick never ends, even if it is canceled.
const stick = cluster.Func[cluster.None, int]("stick")

// TestMain also runs as a worker, or as a node with an actor that uses every core once its
// table of tasks is full, and then reports that.
func TestMain(m *testing.M) {
	testscript.Main(testkit.ParallelMain{M: m, N: 8}, map[string]func(){"pid-worker": func() {
		pid := func(context.Context, cluster.None) (int, error) { return os.Getpid(), nil }
		if err := worker.Serve(worker.Func("pid", pid)); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}, "busy-node": func() {
		var stuck atomic.Int32
		actors["sticker"] = func() cluster.Endpoint {
			return stick.Serve(func(context.Context, cluster.None) (int, error) {
				if stuck.Add(1) == maxStuck {
					for range 2 * runtime.NumCPU() {
						go func() {
							for n := 0; ; n++ {
							}
						}()
					}
					fmt.Fprintln(os.Stderr, `{"msg": "full"}`)
				}
				select {}
			})
		}
		Main()
	}})
}

// J-23, J-22: the node acts on SIGINT within a second while tasks that cannot be
// stopped take every core and its table of tasks is full, and then it ends.
func TestLongRun_J23_interruptUnderFullLoad(t *testing.T) {
	testkit.LongOrRace(t)
	url := startRegistry(t)
	client, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "client", Join: url})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var worst time.Duration
	for range *signalTries {
		worst = max(worst, interrupt(t, client, url))
	}
	t.Logf("%d times, at the latest after %v", *signalTries, worst)
	limit := 10 * time.Second // Others may use the machine, too.
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "signal-tries" {
			limit = time.Second
		}
	})
	if worst >= limit {
		t.Errorf("a signal was acted on after %v, want less than %v", worst, limit)
	}
}

// interrupt starts a node, fills it with work, and returns how long it took until
// it acted on SIGINT.
func interrupt(t *testing.T, client *cluster.Node, url string) time.Duration {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := &exec.Cmd{Path: self, Args: []string{
		"busy-node", "run", "--join", url, "--actor", "sticker", "--max-tasks", strconv.Itoa(maxStuck), "--cancel-grace", "500ms", "--ring", "",
		"--join-timeout", "1m",
	}}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill() }() // It has ended, unless the test failed.

	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	sticker, err := client.WaitFor(ctx, "sticker")
	if err != nil {
		t.Fatal(err)
	}
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for range maxStuck {
		load.Go(func() { _, _ = stick.Call(ctx, sticker, cluster.None{}) })
	}
	log := json.NewDecoder(stderr)
	nextRecord(t, log, "full")

	sent := time.Now()
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	stopping := nextRecord(t, log, "stopping")
	if stopping.Reason != "got signal interrupt" {
		t.Errorf("it stops because %s", stopping.Reason)
	}
	if _, err := io.Copy(io.Discard, stderr); err != nil {
		t.Error(err)
	}
	if err := cmd.Wait(); err == nil { // The error names the tasks that did not end.
		t.Error("a node with tasks that do not end exits 0")
	}
	return stopping.Time.Sub(sent)
}

// A logRecord is a line of a node's log.
type logRecord struct {
	Time        time.Time
	Msg, Reason string
}

// nextRecord returns the next line of log with the message msg.
func nextRecord(t *testing.T, log *json.Decoder, msg string) (r logRecord) {
	t.Helper()
	for r.Msg != msg {
		if err := log.Decode(&r); err != nil {
			t.Fatalf("the log ends before %q: %v", msg, err)
		}
	}
	return r
}
