package node

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/registrartest"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// slow marks a test that waits for seconds. It is skipped with -short, and otherwise runs in parallel with others.
func slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds of real time")
	}
	t.Parallel()
}

// node runs a command to its end.
func node(t *testing.T, args ...string) (code cli.Code, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	code = cli.Run(t.Context(), root(), args, &out, &errOut)
	return code, errOut.String()
}

func TestCommands_refuseBadNamesBeforeAnythingStarts(t *testing.T) {
	for _, args := range []string{
		"run --realm BAD_X",
		"run --name \x07",
		"run --cancel-grace 0s",
		"run --join-timeout -1s",
		"cancel --realm BAD_X echo",
		"cancel --as \x07 echo",
		"cancel \x07",
		"local --realm BAD_X",
	} {
		code, stderr := node(t, strings.Split(args, " ")...)
		if code != cli.Usage || !strings.Contains(stderr, "\n  hint: give ") {
			t.Errorf("node %q exits %d, prints %q", args, code, stderr)
		}
	}
}

// An empty address is an error: a script has probably used an unset variable.
func TestCommands_refuseToJoinNothing(t *testing.T) {
	for _, args := range []string{"config --join=", "config --join=http://127.0.0.1:8400", "cancel --join= echo", "exec --join= echo", "run --join="} {
		code, stderr := node(t, strings.Split(args, " ")...)
		if code != cli.Usage || !strings.Contains(stderr, "\n  hint: set --join or $TANDEM_CLUSTER to the URL") {
			t.Fatalf("node %s exits %d, prints %q", args, code, stderr)
		}
	}
}

func TestCommands_sayThatNoRegistrarRuns(t *testing.T) {
	slow(t)
	b, err := broker.Start(testkit.Soon(t), broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for _, args := range []string{"cancel echo", "run --actor echo --log-level error"} {
		code, stderr := node(t, strings.Split(args+" --join "+b.URL(), " ")...)
		if code != cli.Unreachable || !strings.Contains(stderr, "\n  hint: is a registrar running there?") {
			t.Errorf("node %s exits %d, prints %q", args, code, stderr)
		}
	}
}

// Errors of this host are not reported as an unreachable cluster.
func TestRun_reportsLocalErrors(t *testing.T) {
	b, err := broker.Start(testkit.Soon(t), broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, value := range map[string]string{"--state-dir": file, "--ring": taken.Addr().String()} {
		code, stderr := node(t, "run", "--log-level=error", "--join="+b.URL(), flag+"="+value)
		if _, hint, _ := strings.Cut(stderr, "\n  hint: "); code != cli.Failed || !strings.Contains(hint, flag) {
			t.Errorf("node run %s %s exits %d, prints %q", flag, value, code, stderr)
		}
	}
	code, stderr := node(t, "run", "--log-level=error", "--join="+b.URL(), "--state-dir="+t.TempDir(), "--nats-creds=/nope")
	if _, hint, _ := strings.Cut(stderr, "\n  hint: "); code != cli.Permission || !strings.Contains(hint, "--nats-creds") {
		t.Errorf("node run without a credentials file exits %d, prints %q", code, stderr)
	}
}

func TestRun_saysWhichPoolDoesNotStart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(file, []byte("pools: {images: {command: [sh, -c, false]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	code, stderr := node(t, "run", "--config", file, "--join", startRegistry(t), "--log-level", "error")
	if code != cli.Failed || !strings.Contains(stderr, "error: pools.images: ") || !strings.Contains(stderr, "\n  hint: find out why with: node worker check sh -c false\n") {
		t.Errorf("exits %d, prints %q", code, stderr)
	}
}

// A node may start before its cluster does, and waits for it.
func TestRun_waitsForTheCluster(t *testing.T) {
	slow(t)
	port := testkit.FreePort(t)
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	tried := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	wg.Go(func() {
		defer close(tried)
		c, err := l.Accept() // It accepts connections but does not answer.
		if err == nil {
			_ = c.Close()
		}
		_ = l.Close()
	})
	code := make(chan cli.Code, 1)
	wg.Go(func() {
		code <- cli.Run(ctx, root(), []string{"run", "--join", "nats://" + l.Addr().String(), "--join-timeout", "1m", "--ring", ""}, io.Discard, io.Discard)
	})
	<-tried
	b, err := broker.Start(testkit.Soon(t), broker.Config{Port: port})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: b.URL()})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	joined := make(chan struct{}, 1)
	if _, err = bus.Subscribe("tandem.default.reg.log.*", "", func(string, string, []byte) {
		select {
		case joined <- struct{}{}:
		default:
		}
	}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-joined: // It sends heartbeats.
	case got := <-code:
		t.Fatalf("node run exits %d before its cluster was there", got)
	case <-time.After(testkit.Timeout):
		t.Fatal("the node did not join")
	}
	stop()
	if got := <-code; got != cli.OK {
		t.Errorf("node run exits %d, want %d", got, cli.OK)
	}
}

// startRegistry starts a registrar until the test ends.
func startRegistry(t *testing.T) (url string) { return registrartest.Start(t) }
