//go:build unix

package pool

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// asShell returns c for programs that run their argument in a shell.
func (c Config) asShell() Config {
	c.Command, c.Protocol = []string{"/bin/sh", "-c"}, Lines
	return c
}

// sh runs a script in a pool of either protocol, and returns its output.
func (s *fixture) sh(script string) (string, error) {
	if s.pool.config().Protocol == Worker {
		out, err := cluster.Func[string, string]("sh").Call(s.ctx(), s.to, script)
		return strings.TrimSpace(out), err
	}
	out, _, err := lines(s, Run{Args: []string{script}})
	return strings.Join(out, "\n"), err
}

// hold starts a script that prints a line and goes on. It returns that line, and a function that cancels the job and
// returns when it has ended.
func (s *fixture) hold(script string) (line string, end func()) {
	ctx, cancel := context.WithCancel(s.ctx())
	first := make(chan string, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(first)
		_, _ = shell.Open(ctx, s.to, Run{Args: []string{script}}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
			for line, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				first <- line
			}
			return nil
		})
	})
	return <-first, func() { cancel(); wg.Wait() }
}

// needs skips the test if this machine cannot enforce c.
func needs(t *testing.T, c Config) Config {
	t.Helper()
	if _, err := c.Prepare(); err != nil {
		t.Skip(err)
	}
	return c
}

func TestInherit_choosesVariables(t *testing.T) {
	t.Setenv("POOL_SECRET", "1")
	t.Setenv("POOL_LC_A", "2")
	for want, inherit := range map[string][]string{"1,2,3": nil, ",,3": {}, ",2,3": {"POOL_LC_*"}} {
		t.Run(want, func(t *testing.T) {
			s := open(t, Config{Inherit: inherit, Env: map[string]string{"OWN": "3"}}.asShell())
			if got, err := s.sh("echo $POOL_SECRET,$POOL_LC_A,$OWN"); got != want || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestCalls_withholdTheGatewayAndTokenOfTheNode(t *testing.T) {
	for _, name := range []string{"TANDEM_GATEWAY", "GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE", "TANDEM_USE"} {
		t.Setenv(name, "n")
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir()) // It has no saved clusters.
	grants := grant.NewTable(func() (string, func(), error) { return "unused", func() {}, nil })
	for want, cfg := range map[string]Config{
		"n,n,,,":  {},
		"n,n,n,,": {Inherit: []string{"*", "TANDEM_TOKEN"}},
		",,,,":    {Calls: []string{"a"}},
		"own,,,,": {Calls: []string{"a"}, Inherit: []string{"*", "TANDEM_TOKEN"}, Env: map[string]string{"TANDEM_GATEWAY": "own"}},
	} {
		t.Run(want, func(t *testing.T) {
			cfg.Grants = grants
			got, err := open(t, cfg.asShell()).sh("echo $TANDEM_GATEWAY,$GATEWAY,$TANDEM_TOKEN,$TANDEM_TOKEN_FILE,$TANDEM_USE")
			if got != want || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestJobs_inheritNoSecretOfTandem(t *testing.T) {
	for _, name := range []string{"TANDEM_TOKEN", "TANDEM_JOIN_TOKEN", "TANDEM_SECRET", "TANDEM_DATABASE"} {
		t.Setenv(name, "confidential")
		t.Setenv(name+"_FILE", "confidential")
	}
	for url, want := range map[string]string{"nats://ann:confidential@a": "0,", "nats://a": "0,nats://a"} {
		t.Setenv("TANDEM_CLUSTER", url)
		got, err := open(t, Config{}.asShell()).sh(`echo $(env | grep -c 'TANDEM.*confidential'),$TANDEM_CLUSTER`)
		if got != want || err != nil {
			t.Errorf("with %s: got %q, %v", url, got, err)
		}
	}
}

func TestTmp_isRemovedHoweverTheJobEnds(t *testing.T) {
	base := t.TempDir()
	t.Setenv("TMPDIR", base)
	old := filepath.Join(base, "tandem-job-LEFTBYACRASH")
	if err := os.MkdirAll(filepath.Join(old, "files"), 0o700); err != nil {
		t.Fatal(err)
	}
	s := open(t, Config{Tmp: true, Workers: 2}.asShell())
	const litter = `mkdir -p a/b && touch a/b/c "$TMPDIR/d" && chmod 0 a/b a && [ -e d ] && echo made; `
	ends := []string{"true", "exit 3", "kill -9 $$", "sleep 600 & kill -9 $!", "chmod 0 ."}
	if runtime.GOOS == "linux" {
		ends = append(ends, "kill -9 $PPID; sleep 600") // The shim.
	}
	for _, end := range ends {
		got, _ := s.sh(litter + end)
		if left, _ := os.ReadDir(base); got != "made" || len(left) > 0 {
			t.Errorf("%s: printed %q, left %v", end, got, left)
		}
	}
	_, end := s.hold(litter + "exec sleep 600")
	if _, err := s.pool.config().Prepare(); err != nil { // As another node does when it starts.
		t.Error(err)
	}
	if left, _ := os.ReadDir(base); len(left) != 1 {
		t.Errorf("while a job runs, there is %v", left)
	}
	end()
	if left, _ := os.ReadDir(base); len(left) > 0 {
		t.Errorf("a cancel left %v", left)
	}
}

func TestTmp_ofAWorkerIsClearedAfterEachJob(t *testing.T) {
	t.Parallel()
	cfg := Config{Tmp: true, Workers: 1}.as("worker")
	cfg.Command = []string{"sh", "-c", `touch model; exec "$0"`, cfg.Command[0]}
	s := open(t, cfg)
	for range 2 {
		if got, err := s.sh(`ls "$TMPDIR"; mkdir -p "$TMPDIR/job/files"`); got != "model" || err != nil {
			t.Errorf("the job finds %q, %v; want only what the worker made when it started", got, err)
		}
	}
	if started := s.pool.Stats().Started; started != 1 {
		t.Errorf("%d workers have started", started)
	}
}

func TestUser_hasNothingOfTheNode(t *testing.T) {
	t.Parallel()
	s := open(t, needs(t, Config{User: "60800:60801"}.asShell()))
	got, err := s.sh(`id -u; id -G; grep -c 'Cap[PEA]..:.0*$' /proc/self/status; echo $HOME >/dev/stdout; kill -0 $PPID 2>&- || echo alone`)
	if want := "60800\n60801\n3\n/\nalone"; got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	cfg := s.pool.config().Config
	cfg.Dir = t.TempDir()
	if err := os.Chmod(cfg.Dir, 0o700); err != nil { // It is a directory.
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), cfg, nil); err == nil || !strings.Contains(err.Error(), cfg.Dir+": permission denied") {
		t.Errorf("a pool whose user cannot enter its directory: %v", err)
	}
}

func TestUser_ofARangeBelongsToOneJob(t *testing.T) {
	t.Parallel()
	s := open(t, needs(t, Config{User: "60810-60813", Workers: 2}.asShell()))
	other, end := s.hold("id -u; exec sleep 600")
	defer end()
	for range 12 {
		if got, err := s.sh("id -u"); got == other || !strings.HasPrefix(got, "6081") || err != nil {
			t.Fatalf("a job runs as %q beside one of %s: %v", got, other, err)
		}
	}
}

func TestLimits_failOnlyTheJobThatExceedsThem(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	limits := Limits{Memory: 200 << 20, Processes: 40}
	for name, cfg := range map[string]Config{Lines: Config{}.asShell(), Worker: Config{}.as("worker")} {
		t.Run(name, func(t *testing.T) {
			cfg.Limits, cfg.Workers = limits, 2
			s := open(t, needs(t, cfg))
			stop := filepath.Join(t.TempDir(), "stop")
			var neighbor sync.WaitGroup
			neighbor.Go(func() {
				if got, err := s.sh("until [ -e " + stop + " ]; do sleep 0.05; done; echo done"); got != "done" || err != nil {
					t.Errorf("the neighbor: %q, %v", got, err)
				}
			})
			s.await("the neighbor runs", func() bool { return s.pool.Stats().Busy == 1 })
			const forks = "(for i in $(seq 100); do sleep 600 >&- 2>&- & done)"
			for _, c := range [][2]string{
				{"dd if=/dev/zero of=/dev/null bs=400M count=1; true", "limits.memory: 200MiB"},
				{forks + "; true", "limits.processes: 40"},
				{forks + "; exec sleep 600", "limits.processes: 40"},
			} {
				_, err := s.sh(c[0])
				if e, ok := errors.AsType[*cluster.RemoteError](err); !ok || e.Type != "job_limit" || !strings.Contains(e.Message, c[1]) {
					t.Errorf("%s: %v, want %s", c[0], err, c[1])
				}
				if got, err := s.sh("echo next"); got != "next" || err != nil {
					t.Errorf("the job after %s: %q, %v", c[0], got, err)
				}
			}
			if err := os.WriteFile(stop, nil, 0o600); err != nil {
				t.Error(err)
			}
			neighbor.Wait()
		})
	}
}

func TestLimits_countOnlyTheJob(t *testing.T) {
	t.Parallel()
	s := open(t, needs(t, Config{Limits: Limits{Memory: minMemory, Processes: 1}}.asShell()))
	if got, err := s.sh("echo fits"); got != "fits" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestPool_jobsAreKilledFirstForMemory(t *testing.T) {
	t.Parallel()
	own, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Skip(err)
	}
	s := open(t, Config{}.asShell())
	s.await("the shim has the score of the node, and the job the highest", func() bool {
		got, _ := s.sh("cat /proc/$PPID/oom_score_adj /proc/self/oom_score_adj")
		return got == string(own)+"1000"
	})
}

func TestPool_tellsAJobAboutItself(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, cfg := range map[string]func(*testing.T) Config{
		"Go": func(*testing.T) Config { return Config{Workers: 1}.as("worker") }, "Python": python, "Node.js": nodeJS,
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, cfg(t))
			request := identity.New()
			got, err := cluster.Func[any, worker.Info]("info").Call(s.far.Internal(door.Key{}).As(s.ctx(), "ann/bob", request), s.to, nil)
			if len(got.ID) != 36 || got.Node != "near" || got.Caller != "ann/bob" || got.CallerID != request.String() || err != nil {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
}

func TestPool_logsOutputWithTheJobsID(t *testing.T) {
	t.Parallel()
	for _, quiet := range []bool{false, true} {
		var log testkit.Log
		c := newCrowd(t, Config{}, 0)
		p, err := Start(t.Context(), Config{Workers: 1, Quiet: quiet}.as("worker"), log.Logger())
		if err != nil {
			t.Fatal(err)
		}
		to, err := c.client.Spawn(t.Context(), "pool", p.Endpoints()...)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = cluster.Func[string, any]("mutter").Call(t.Context(), to, "one\n")
		_, died := cluster.Func[int, any]("exit").Call(t.Context(), to, 3)
		if err := p.Close(t.Context()); err != nil || !strings.Contains(died.Error(), "so long") {
			t.Errorf("the job failed with %v, Close with %v", died, err)
		}
		var ids []string
		for line := range strings.Lines(log.String()) {
			if _, id, ok := strings.Cut(line, " context="); ok {
				ids = append(ids, id)
			}
		}
		if quiet && (len(ids) > 0 || strings.Contains(log.String(), "so long")) || !quiet && len(slices.Compact(ids)) != 2 {
			t.Errorf("quiet: %v; the log is:\n%s", quiet, log.String())
		}
	}
}

func TestConfig_knowsWhatBubblewrapShows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]bool{
		"sh": true, "bwrap --ro-bind / / sh": true, "bwrap --bind . /app sh": true, "bwrap --ro-bind /usr /usr --tmpfs / sh": false,
	} {
		if got := (Config{Command: strings.Fields(command), Dir: dir}).JobsCanRead(key); got != want {
			t.Errorf("%s: JobsCanRead = %v", command, got)
		}
	}
}

func TestPool_takesHugeNumbers(t *testing.T) {
	t.Parallel()
	const n, d = math.MaxInt, math.MaxInt64
	s := open(t, Config{
		Workers: n, Queue: n, PerOwner: PerOwner{n, n}, Fair: true, StartTimeout: d, Ladder: Ladder{d, d, d, d},
	}.asShell())
	if got, err := s.sh("echo hello"); got != "hello" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	pid, end := s.hold("echo $$; exec sleep 600")
	end()
	if _, err := os.Stat("/proc/" + pid); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("the cancel did not wait for the job: %v", err)
	}
}
