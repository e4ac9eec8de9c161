package pool

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// guard returns the ctx for a job with these deadlines. Unless d has another Cancel, the guard cancels that ctx.
func (s *fixture) guard(d Deadlines) (context.Context, *Guard) {
	id := identity.New()
	ctx, cancel := context.WithCancelCause(s.near.Internal(door.Key{}).As(s.ctx(), "ann", id))
	s.Cleanup(func() { cancel(nil) })
	if d.Cancel == nil {
		d.Cancel = cancel
	}
	g := s.pool.Guard(id, d)
	s.Cleanup(g.Close)
	return ctx, g
}

// scriptPools returns the settings of pools for runScript.
func scriptPools() map[string]Config {
	return map[string]Config{
		"worker":  Config{Workers: 2}.as("worker"),
		"program": {Workers: 2, Command: []string{"sh", "-c"}, Protocol: Lines, Endpoints: []string{"sh"}},
	}
}

// runScript runs a script as the manager of runs would.
func (s *fixture) runScript(ctx context.Context, script string) error {
	arg := strconv.Quote(script)
	if s.pool.config().Protocol == Lines {
		arg = `{"args":[` + arg + `]}`
	}
	discard := func(_, reading context.Context, stream *jobs.Stream) error {
		return stream.Copy(reading, func(jobs.Message) error { return nil })
	}
	work := &jobs.Work{Spec: jobs.Spec{Endpoint: "sh", Arg: []byte(arg), NoInput: true}, Expect: jobs.OpenFirst, Serve: discard}
	return jobs.RunOn(ctx, s.near, s.near.Portal(s.to.ID()), work).Err
}

func TestGuard_D1_lateJobNeverBegins(t *testing.T) {
	t.Parallel()
	for name, cfg := range scriptPools() {
		s := open(t, cfg)
		for want, d := range map[error]Deadlines{ErrLeaseEnded: {Lease: process.Now()}, ErrTimedOut: {Timeout: process.Now(), Grace: patience}} {
			d.Cancel = func(error) {}
			ctx, g := s.guard(d)
			file := filepath.Join(t.TempDir(), "begun")
			err := s.runScript(ctx, "touch "+file)
			if _, missing := os.Stat(file); err == nil || missing == nil || g.Err() != want {
				t.Errorf("%s: %v, %v, file: %v; want %v and no file", name, err, g.Err(), missing, want)
			}
		}
		if err := s.runScript(s.ctx(), "true"); err != nil || s.pool.Stats().Failed != 0 {
			t.Errorf("%s: the next job: %v, %+v", name, err, s.pool.Stats())
		}
	}
}

func TestGuard_leftoversDoNotOutlastALease(t *testing.T) {
	t.Parallel()
	s := open(t, scriptPools()["program"])
	testkit.WithSlack(t, func(time.Duration) error {
		dir := t.TempDir()
		ctx, g := s.guard(Deadlines{Lease: process.Now().Add(time.Hour), LostAfter: time.Hour})
		g.timer.Stop() // The cancel is about to come, but never does.
		ended := make(chan error, 1)
		go func() {
			ended <- s.runScript(ctx, "cd "+dir+"; touch begun; until [ -e end ]; do sleep 0.02; done; (sleep 0.7; touch late) &")
		}()
		exists := func(name string) bool {
			_, err := os.Stat(filepath.Join(dir, name))
			return err == nil
		}
		s.await("the begin", func() bool { return exists("begun") })
		g.mu.Lock()
		g.expiry.Lease = process.Now()
		g.mu.Unlock()
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "end"), nil, 0o600), <-ended); err != nil {
			return err
		}
		if exists("late") {
			return errors.New("the result has waited for a leftover, although the lease was about to end")
		}
		return nil
	})
}

// lingerJob runs until its ctx is done.
const lingerJob = cluster.Func[any, any]("linger")

func TestGuard_D2_endsOnlyItsJob(t *testing.T) {
	t.Parallel()
	testkit.WithSlack(t, func(slack time.Duration) error {
		s := open(t, Config{Concurrency: 2, Ladder: Ladder{Ask: patience}}.as("worker"))
		local := s.near.Portal(s.to.ID())
		ctx, other := s.guard(Deadlines{Timeout: process.Now().Add(time.Hour)})
		var wg sync.WaitGroup
		wg.Go(func() { lingerJob.Call(ctx, local, nil) })
		s.await("the other job", func() bool { return s.pool.Stats().Running == 1 })

		end := process.Now().Add(slack * 5 / 4)
		leased, g := s.guard(Deadlines{Lease: end, LostAfter: time.Hour, Grace: slack})
		_, err := lingerJob.Call(leased, local, nil)
		s.await("the end of the lease", func() bool { return process.Now() > end.Add(100*time.Millisecond) })
		stats := s.pool.Stats()
		other.Expire()
		wg.Wait()
		if err == nil || g.Err() != ErrLeaseEnded || context.Cause(ctx) != ErrLeaseEnded {
			return fmt.Errorf("got %w and %w, and after Expire %w; want ErrLeaseEnded", err, g.Err(), context.Cause(ctx))
		}
		if stats.Running != 1 || stats.Started != 1 {
			return fmt.Errorf("the other job or the worker has ended: %+v", stats)
		}
		return nil
	})
}

func TestGuard_timeoutThatTheWorkerNoticesFirstCounts(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("worker"))
	ctx, g := s.guard(Deadlines{Timeout: process.Now().Add(500 * time.Millisecond), Grace: time.Hour})
	g.timer.Stop() // As if this process were late.
	tracker := s.pool.Track("ann", g.caller, Attempt{})
	defer tracker.Close()
	_, err := lingerJob.Call(ctx, s.near.Portal(s.to.ID()), nil)
	if facts := tracker.Facts(); err == nil || !facts.IsLate || facts.HasFailed {
		t.Errorf("got %v and %+v, want a late job", err, facts)
	}
}

func TestGuard_D6_serverEndsWithALease(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 2} {
		s := open(t, Config{Concurrency: concurrency, Ladder: Ladder{Ask: patience}}.asServer())
		server := s.serverState().PID
		for _, isExpired := range []bool{false, true} {
			ctx, g := s.guard(Deadlines{Lease: process.Now().Add(time.Hour)})
			_, err := stream[int]("forever").Open(ctx, s.near.Portal(s.to.ID()), nil, func(ctx context.Context, c *opener[int], _ any) error {
				if isExpired {
					g.Expire()
					<-ctx.Done()
				} else {
					c.Cancel(ctx, errEnough)
				}
				return nil
			})
			if dead(server) != isExpired {
				t.Errorf("concurrency %d: after %v, dead(server) = %v, want %v", concurrency, err, !isExpired, isExpired)
			}
		}
	}
}

// These variables make a test the node which is frozen.
const (
	frozenDir   = "TANDEM_POOL_FROZEN" // The directory for its files.
	frozenLease = "TANDEM_POOL_LEASE"
)

func TestGuard_D3_D4_holdsBesideAFrozenNode(t *testing.T) {
	t.Parallel()
	if lease, err := time.ParseDuration(os.Getenv(frozenLease)); err == nil {
		runFrozenJobs(t, os.Getenv(frozenDir), lease)
		return
	}
	testkit.SkipIfShort(t)
	testkit.WithSlack(t, func(lease time.Duration) error {
		dir := t.TempDir()
		var out bytes.Buffer
		node := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		node.Env = append(os.Environ(), frozenDir+"="+dir, frozenLease+"="+lease.String())
		node.Stdout, node.Stderr = &out, &out
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		freezeUntilJobsEnd(t, node.Process, dir)
		err := node.Wait()
		if strings.Contains(out.String(), "DATA RACE") {
			t.Fatal(&out)
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, &out)
		}
		return nil
	})
}

// freezeUntilJobsEnd stops node while the jobs of runFrozenJobs run. It kills node if one has ended before.
func freezeUntilJobsEnd(t *testing.T, node *os.Process, dir string) {
	var pids []string
	hasEnded := false
	testkit.Eventually(t, "four jobs", func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "pids"))
		pids = strings.Fields(string(text))
		_, err := os.Stat(filepath.Join(dir, "ended"))
		hasEnded = err == nil
		return len(pids) == 4 || hasEnded
	})
	if hasEnded {
		node.Kill()
		return
	}
	node.Signal(syscall.SIGSTOP)
	defer node.Signal(syscall.SIGCONT)
	syscall.Wait4(node.Pid, nil, syscall.WUNTRACED, nil)
	os.WriteFile(filepath.Join(dir, "frozen"), nil, 0o600)
	for _, text := range pids {
		pid, _ := strconv.Atoi(text)
		testkit.Eventually(t, "the end of a job", func() bool { return dead(pid) || isZombie(pid) })
	}
}

// isZombie reports whether a process has ended, and waits for its parent.
func isZombie(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return bytes.Contains(stat, []byte(") Z "))
}

// runFrozenJobs runs two jobs in each kind of pool. One finishes when this process is frozen, and the other never does.
func runFrozenJobs(t *testing.T, dir string, lease time.Duration) {
	run := func(s *fixture, until string, lease time.Duration) error {
		defer os.WriteFile(filepath.Join(dir, "ended"), nil, 0o600)
		return s.runRenewed(fmt.Sprintf("cd %s; echo $$ >>pids; until [ -e %s ]; do sleep 0.05; done", dir, until), lease)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, cfg := range scriptPools() {
		s := open(t, cfg)
		wg.Go(func() {
			if err := run(s, "frozen", lease); err != nil {
				t.Errorf("%s that has finished: %v", name, err)
			}
		})
		wg.Go(func() {
			if err := run(s, "never", lease*3/2); !errors.Is(err, ErrLeaseEnded) {
				t.Errorf("%s that has not finished: %v, want ErrLeaseEnded", name, err)
			}
		})
		t.Cleanup(func() {
			s.await("no worker that ends", func() bool { return s.pool.Stats().Dying == 0 })
			if stats := s.pool.Stats(); stats.Failed > 1 {
				t.Errorf("%s that has finished was killed: %+v", name, stats)
			}
		})
	}
}

// runRenewed runs a script with a lease that is extended as long as this process runs.
func (s *fixture) runRenewed(script string, lease time.Duration) error {
	ctx, g := s.guard(Deadlines{Lease: process.Now().Add(lease)})
	ended := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { ended <- s.runScript(ctx, script) })
	for {
		select {
		case err := <-ended:
			return errors.Join(err, g.Err())
		case <-time.After(lease / 50):
			g.Extend(process.Now().Add(lease))
		}
	}
}

func TestGuard_renewedJobOutlastsItsFirstLease(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, cfg := range scriptPools() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, cfg)
			testkit.WithSlack(t, func(lease time.Duration) error {
				return s.runRenewed(fmt.Sprint("sleep ", lease.Seconds()+0.5), lease)
			})
		})
	}
}

func TestRunPolicy_hasTheLeasesOfTheFunctionAndThePool(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]func(*testing.T) Config{
		"Go": func(*testing.T) Config { return Config{Workers: 1}.as("worker") },
		"Python": func(t *testing.T) Config {
			cfg := python(t)
			cfg.Command = []string{cfg.Command[0], "-c", "import worker\n@worker.lost_after('1h')\ndef pid(): 0\n" +
				"@worker.lost_after('never')\ndef panic(): 0\ndef double(): 0\nworker.serve(pid, panic, double)"}
			return cfg
		},
		"Node.js": func(t *testing.T) Config {
			cfg := nodeJS(t)
			cfg.Command = []string{"nodejs", "-e", `const w = require("./worker.cjs"), f = () => 0;
				w.serve({ pid: w.stream(w.lostAfter("1h", f)), panic: w.lostAfter("never", f), double: f })`}
			return cfg
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := settings(t)
			cfg.LostAfter = runopt.LostAfter(time.Minute)
			s := open(t, cfg)
			for endpoint, want := range map[string]time.Duration{"pid": time.Hour, "panic": runopt.NeverLost, "double": 0} {
				if got := s.pool.RunPolicy(endpoint); got.LostAfter != want || got.PoolLostAfter != time.Minute || !got.IsEnforced {
					t.Errorf("RunPolicy(%q) = %+v, want %v enforced", endpoint, got, want)
				}
			}
		})
	}
}

func TestCheckHello_refusesBadLeases(t *testing.T) {
	t.Parallel()
	for _, leases := range []map[string]string{{"a": "9s"}, {"a": "soon"}, {"a": "7d"}, {"b": "1m"}} {
		hello := &worker.Frame{Kind: worker.KindHello, Version: worker.Version, Endpoints: []worker.Declared{{Name: "a"}}, LostAfter: leases}
		if err := CheckHello(hello); err == nil {
			t.Errorf("CheckHello accepts %v", leases)
		}
	}
}
