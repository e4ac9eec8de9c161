//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	goworker "github.com/tandem-actors/tandem/worker"
)

// appVar makes the test's binary run serveApp when a pool starts it.
const appVar = "TEST_APP"

// serveApp makes this process a worker that stands for an app.
func serveApp() {
	type name struct {
		Name string `json:"name"`
	}
	err := goworker.Serve(
		goworker.Func("getenv", func(_ context.Context, arg name) (string, error) { return os.Getenv(arg.Name), nil }),
		goworker.Func("count", func(_ context.Context, n int) (int, error) {
			for i := range n {
				fmt.Println("line", i)
			}
			return n, nil
		}),
		goworker.Func("nap", func(ctx context.Context, _ any) (any, error) {
			fmt.Println("napping in", os.Getpid())
			<-ctx.Done()
			return nil, ctx.Err()
		}))
	fmt.Println("teardown", err)
}

// appPool returns the settings of a pool of serveApp, as JSON. Its workers have value in appVar.
func appPool(t *testing.T, value string) string {
	t.Helper()
	self, err := os.Executable()
	succeed(t, err)
	return fmt.Sprintf(`{"command":[%q],"workers":1,"env":{%q:%q},"ladder":{"ask":"30s"}}`, self, appVar, value)
}

// startSupervised starts a shell script, in which "$@" is a supervised cluster. It returns the cluster's standard input,
// and the file with its standard output.
func startSupervised(t *testing.T, env []string, script, settings string) (p *program, stdin io.Closer, stdout string) {
	t.Helper()
	r, w, err := os.Pipe()
	succeed(t, err)
	defer r.Close()
	t.Cleanup(func() { _ = w.Close() })
	stdout = filepath.Join(t.TempDir(), "stdout")
	succeed(t, os.WriteFile(stdout, nil, 0o600))
	cmd := exec.Command("sh", "-c", `exec >"$0"; `+script, stdout, filepath.Join(bin, "tandem"), "local", "--supervised")
	cmd.Stdin = r
	p = launch(t, env, cmd)
	_, err = fmt.Fprintln(w, settings)
	succeed(t, err)
	return p, w, stdout
}

// gatewayIn waits for the addresses in the output of a supervised cluster, and returns that of its gateway.
func gatewayIn(t *testing.T, stdout string) string {
	t.Helper()
	var where struct{ Gateway, Dashboard, Cluster string }
	testkit.Retry(t, func() error {
		text, err := os.ReadFile(stdout)
		succeed(t, err)
		return json.Unmarshal(text, &where)
	})
	if !strings.HasPrefix(where.Dashboard, "http://") || !strings.HasPrefix(where.Cluster, "nats://") {
		t.Fatalf("the cluster has printed %+v", where)
	}
	return where.Gateway
}

// withoutWarnings returns the lines that p has printed, but for the warnings that a busy machine may cause at any time.
func withoutWarnings(p *program) (lines []string) {
	for _, line := range p.printed() {
		if !strings.HasPrefix(line, "tandem: ") {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestSupervised_servesItsOwnerAndNobodyElse(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	env := []string{"XDG_CONFIG_HOME=" + home, "TANDEM_CONFIG=/missing", "TANDEM_KEYS=/missing", "TANDEM_REALM=BAD_X", "TANDEM_TOKEN=other", "TANDEM_GATEWAY=other"}
	p, stdin, stdout := startSupervised(t, env, `exec "$@"`, `{"pools":{"app":`+appPool(t, " $HOME ")+`}}`)
	gateway := gatewayIn(t, stdout)
	for variable, want := range map[string]string{appVar: " $HOME ", "TANDEM_GATEWAY": gateway, "TANDEM_TOKEN": ""} {
		got := postJSON(t, gateway+"/v1/actors/app/getenv", `{"name":"`+variable+`"}`, "Accept: */*")
		if string(got) != fmt.Sprintf("%q\n", want) {
			t.Errorf("the worker has %s in $%s, want %q", got, variable, want)
		}
	}
	if files, _ := os.ReadDir(home); len(files) > 0 {
		t.Errorf("the cluster has made %v", files)
	}
	const lines = 1500 // More than a printer holds.
	postJSON(t, gateway+"/v1/actors/app/count", fmt.Sprint(lines), "Accept: */*")

	var wg sync.WaitGroup
	defer wg.Wait()
	defer stdin.Close()
	wg.Go(func() {
		if got := postJSON(t, gateway+"/v1/actors/app/nap", "null", "Accept: */*"); !strings.Contains(string(got), "the program that owns the local cluster") {
			t.Errorf("the running job ends with %s", got)
		}
	})
	p.prints(1, `^napping`)
	succeed(t, stdin.Close())
	if code := p.wait(); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
	// The pool may replace the worker of the canceled job before it stops. That worker has a teardown, too.
	got := withoutWarnings(p)
	if len(got) == lines+3 && got[lines+2] == got[lines+1] {
		got = got[:lines+2]
	}
	if len(got) != lines+2 || got[0] != "line 0" || got[lines+1] != "teardown <nil>" {
		t.Errorf("standard error has %d lines, want the %d of the worker", len(got), lines+2)
	}
	gatewayIn(t, stdout) // Nothing has followed the addresses.
}

func TestSupervised_endsWithItsParentWhileItsInputIsOpen(t *testing.T) {
	t.Parallel()
	p, _, stdout := startSupervised(t, nil, `exec 3<&0; "$@" --nodes=2 <&3 & echo "pid $!" >&2; wait`, `{"pools":{"app":`+appPool(t, "1")+`}}`)
	pid := number(t, p.prints(1, `^pid (\d+)`)[1])
	gatewayIn(t, stdout)
	p.signal(syscall.SIGKILL)
	p.prints(2, `^teardown`)
	testkit.Eventually(t, "the end of the cluster", func() bool { return !alive(pid) })
}

func TestSupervised_endsIfItsOwnerHasDiedBeforeItsStart(t *testing.T) {
	t.Parallel()
	p, _, _ := startSupervised(t, nil, `export TANDEM_OWNER_PID=$(sh -c 'echo $$'); exec "$@"`, `{"pools":{}}`)
	if code := p.wait(); code != 0 && !strings.Contains(strings.Join(p.printed(), "\n"), "owns the local cluster has ended") {
		t.Errorf("the cluster exits %d, and prints %q", code, p.printed())
	}
}

func TestSupervised_isReadyWhenAllWorkersAre(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	succeed(t, err)
	late := filepath.Join(t.TempDir(), "late")
	const script = `[ "$TANDEM_WORKER_SLOT" = 0 ] || { sleep 1; : >"$1"; }; exec "$0"`
	_, _, stdout := startSupervised(t, nil, `exec "$@"`, fmt.Sprintf(`{"pools":{"app":{"command":["sh","-c",%q,%q,%q],"workers":2}}}`, script, self, late))
	gatewayIn(t, stdout)
	if _, err := os.Stat(late); err != nil {
		t.Error("the second worker has not started:", err)
	}
}

func TestSupervised_showsOnceWhyWorkersCannotStart(t *testing.T) {
	t.Parallel()
	for _, quiet := range []string{"false", "true"} {
		settings := `{"pools":{"app":{"command":["sh","-c","printf 'Traceback:\\n  here\\nOops\\n' >&2; exit 3"],"workers":3,"quiet":` + quiet + `}}}`
		p, _, stdout := startSupervised(t, nil, `exec "$@"`, settings)
		code := p.wait()
		got := strings.Join(withoutWarnings(p), "\n")
		const want = "Traceback:\n  here\nOops\nerror: pools.app: a worker ended at its start (exit status 3): Oops\n"
		if out, _ := os.ReadFile(stdout); code != 1 || len(out) > 0 || !strings.Contains(got, want) || strings.Count(strings.Join(p.printed(), "\n"), "Traceback") != 1 {
			t.Errorf("with quiet: %s, the cluster exits %d, and prints %q and %q", quiet, code, out, got)
		}
	}
}
