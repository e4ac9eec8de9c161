//go:build unix

package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/terminal"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

func TestMain(m *testing.M) {
	switch os.Getenv("TEST_MAIN") {
	case "server":
		server.Main(server.FromEnv(), setup)
	case "measured":
		server.Main(server.FromEnv(), setupWithMetrics)
	case "metered":
		cfg := server.FromEnv()
		cfg.Node.MeterProvider = noop.NewMeterProvider()
		server.Main(cfg, setupWithMetrics)
	case "shop":
		shopMain()
	case "service":
		service.Main(cluster.FromEnv(), setup)
	}
	testkit.Parallel(4)
	testkit.CollectLess()
	m.Run()
}

// setup spawns an actor that greets Ann only when its node drains, and nobody else.
func setup(ctx context.Context, node *cluster.Node) error {
	if os.Getenv("TANDEM_JOIN_TOKEN") != "" || os.Getenv("TANDEM_SECRET") != "" {
		return errors.New("child processes would inherit the token or the secret")
	}
	_, err := node.Spawn(ctx, "late", Greet.Serve(func(ctx context.Context, name string) (string, error) {
		slog.InfoContext(ctx, "begun")
		for node.Err() == nil || name != "Ann" {
			if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
				return "", err
			}
		}
		return greet(ctx, name)
	}))
	return err
}

// A process runs the Main of a package.
type process struct {
	*exec.Cmd
	t      *testing.T
	output string // path
}

func startMain(t *testing.T, pkg string, env ...string) *process {
	t.Helper()
	return startMainWith(t, pkg, false, env)
}

// startOnTerminal starts a server that prints its first tokens.
func startOnTerminal(t *testing.T, pkg string, env ...string) *process {
	t.Helper()
	return startMainWith(t, pkg, true, env)
}

func startMainWith(t *testing.T, pkg string, hasTerminal bool, env []string) *process {
	t.Helper()
	self, err := os.Executable()
	noError(t, err)
	home := t.TempDir()
	out, err := os.Create(filepath.Join(home, "output"))
	noError(t, err)
	t.Cleanup(func() { noError(t, out.Close()) })
	life, kill := context.WithTimeout(t.Context(), 4*testkit.Timeout) // It spans several waits of the test.
	t.Cleanup(kill)
	p := &process{exec.CommandContext(life, self), t, out.Name()}
	p.Dir = home
	p.Env = []string{"TEST_MAIN=" + pkg, "HOME=" + home, "TANDEM_HTTP=" + anyPort, "TANDEM_LISTEN=" + anyPort, "TANDEM_LIMITS_LINK_TIMEOUT=30s"}
	p.Env = append(p.Env, env...)
	p.Stdout, p.Stderr = out, out
	if hasTerminal {
		p.Stdout = terminal.Into(t, out)
	}
	noError(t, p.Start())
	t.Cleanup(func() {
		_ = p.Wait() // The end of the test has killed it.
		// The race detector changes only an exit code of 0.
		if text := p.await("(?s).*"); strings.Contains(text, "DATA RACE") {
			t.Error(text)
		}
	})
	return p
}

// await waits for output that matches pattern, and returns its last group.
func (p *process) await(pattern string) string {
	p.t.Helper()
	var match []string
	testkit.Retry(p.t, func() error {
		text, err := os.ReadFile(p.output)
		if match = regexp.MustCompile(pattern).FindStringSubmatch(string(text)); match == nil {
			return fmt.Errorf("no %s in:\n%s", pattern, text)
		}
		return err
	})
	return match[len(match)-1]
}

func (p *process) exits(code int) {
	p.t.Helper()
	err := p.Wait()
	if p.ProcessState.ExitCode() != code {
		p.t.Fatalf("got %v, want the exit code %d:\n%s", err, code, p.await("(?s).*"))
	}
}

// startService starts a service beside a server, and returns when it works on a run with that argument.
func startService(t *testing.T, pkg, arg string, env ...string) (*process, *cluster.Run[string]) {
	t.Helper()
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort})
	token, err := s.JoinToken(t.Context())
	noError(t, err)
	p := startMain(t, pkg, append(env, "TANDEM_CLUSTER="+s.URL(), "TANDEM_JOIN_TOKEN="+token)...)
	p.await("service ready")
	run, err := Greet.Queue(testkit.Soon(t), s.Node().Named("late"), arg, cluster.RunOptions{})
	noError(t, err)
	p.await(`"msg":"begun"`)
	return p, run
}

func TestMain_aSignalLetsRunsFinishAndExportsTelemetry(t *testing.T) {
	t.Parallel()
	p, run := startService(t, "service", "Ann", "OTEL_TRACES_EXPORTER=console", "OTEL_BSP_SCHEDULE_DELAY=3600000")
	res, err := http.Get(p.await(`"probes","url":"(.*?)"`) + "/metrics")
	noError(t, err)
	defer res.Body.Close()
	if page, err := io.ReadAll(res.Body); !strings.Contains(string(page), "tandem_node_start_time") {
		t.Errorf("the metrics are %s, %v", page, err)
	}
	noError(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(0)
	p.await("SpanContext")
	_, err = run.Wait(testkit.Soon(t))
	noError(t, err)
}

func TestMain_aSecondSignalAborts(t *testing.T) {
	t.Parallel()
	p, _ := startService(t, "server", "Bob", "TANDEM_LIMITS_DRAIN_GRACE=1h")
	p.await("no server is embedded")
	noError(t, p.Process.Signal(syscall.SIGINT))
	noError(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(1)
	p.await("a second signal")
}

func TestMain_printsWhatStartsFurtherCopies(t *testing.T) {
	t.Parallel()
	first := startOnTerminal(t, "server", "TANDEM_CONFIG=node.yaml", "TANDEM_REALM=shop")
	first.await("does not use TANDEM_CONFIG, TANDEM_REALM")
	second := startMain(t, "server", strings.Fields(first.await(`TANDEM_JOIN=.*\n`))...)
	second.await("(?s)two servers.*tandem token server.*service ready")
	noError(t, second.Process.Signal(syscall.SIGTERM))
	second.exits(0)
	second.await("the other server needs this one")

	mistaken := startMain(t, "server", "TANDEM_STATE_DIR="+filepath.Join(second.Dir, "tandem-data"), "TANDEM_CLUSTER="+first.await(`https://\S+ `))
	mistaken.exits(1)
	mistaken.await("has the state of a server")
}
