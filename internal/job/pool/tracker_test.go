//go:build unix

package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/worker"
)

// serveBackground is a worker that reports its attempt as progress, and then ends as its argument says.
func serveBackground() {
	work := worker.Func("work", func(ctx context.Context, how string) (any, error) {
		j := worker.JobOf(ctx)
		if j.Function != "work" || j.Tick.Unix() != 1e9 {
			return nil, fmt.Errorf("the job has the function %q and the tick %v", j.Function, j.Tick)
		}
		worker.Report(ctx, worker.Progress{Done: int64(j.Attempt), Total: int64(j.Retries), Text: j.After.Reason})
		if how == "wait" {
			<-ctx.Done()
		}
		if how == "snooze" {
			return nil, worker.Snooze(time.Minute)
		}
		err := errors.New("no luck")
		return nil, map[string]error{"fail": err, "final": worker.NoRetry(err), "later": worker.Retry(err, 90*time.Second), "bad": worker.BadRequest(err)}[how]
	})
	work = work.WithDefaults(worker.Defaults{Retries: 3, RequeueOnDrain: true, Prefetch: new(false), RetryOn: "lost", RetryDelay: "5s", Timeout: "10m"})
	if err := worker.Serve(work.WithSchedule(worker.Schedule{Cron: "0 3 * * *", Timezone: "Europe/Berlin", Unique: "u", Expires: "1m"})); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

const backgroundPython = `
import time, worker

@worker.defaults(retries=3, requeue_on_drain=True, prefetch=False, retry_on="lost", retry_delay="5s", timeout="10m")
@worker.schedule("0 3 * * *", "Europe/Berlin", unique="u", expires="1m")
def work(job, how):
    assert (job.function, job.tick.timestamp()) == ("work", 1e9)
    for i in range(100):
        job.progress(i)
    job.progress(job.attempt, job.retries, job.after.reason)
    if how == "wait":
        time.sleep(600)
    raise {"snooze": worker.Snooze("1m"), "final": worker.NoRetry(), "later": worker.Retry("1m30s"), "bad": worker.BadRequest()}[how]

worker.serve(work)
`

const backgroundNodeJS = `
const { serve, defaults, schedule, NoRetry, Retry, Snooze, BadRequest } = require("./worker.cjs");

async function work(how, job) {
  require("node:assert").deepEqual([job.function, job.tick.getTime()], ["work", 1e12]);
  for (let i = 0; i < 100; i++) job.progress(i);
  job.progress(job.attempt, job.retries, job.after.reason);
  if (how === "wait") await require("node:events").once(job.signal, "abort");
  throw { snooze: new Snooze(60000), final: new NoRetry(), later: new Retry(90000), bad: new BadRequest() }[how];
}
const nightly = schedule({ cron: "0 3 * * *", timezone: "Europe/Berlin", unique: "u", expires: "1m" }, work);
serve({ work: defaults({ retries: 3, requeueOnDrain: true, prefetch: false, retryOn: ["lost"], retryDelay: 5000, timeout: "10m" }, nightly) });
`

// eachBackgroundWorker runs test with the same worker in each language.
func eachBackgroundWorker(t *testing.T, test func(*testing.T, Config)) {
	eachWorker(t, "background", backgroundPython, backgroundNodeJS, test)
}

// eachWorker runs test with the Go worker of that name, and with the two sources.
func eachWorker(t *testing.T, inGo, inPython, inNodeJS string, test func(*testing.T, Config)) {
	for name, c := range map[string]struct {
		config func(*testing.T) Config
		source string
	}{
		"go":     {config: func(*testing.T) Config { return Config{Workers: 1}.as(inGo) }},
		"python": {python, inPython},
		"nodejs": {nodeJS, inNodeJS},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := c.config(t)
			if c.source != "" {
				if err := os.WriteFile(filepath.Join(cfg.Dir, cfg.Command[len(cfg.Command)-1]), []byte(c.source), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			test(t, cfg)
		})
	}
}

// track returns the ctx for the second attempt of a run that has waited for a canceled one.
func (s *fixture) track(reason string) (context.Context, *listener) {
	id := identity.New()
	tracker := s.pool.Track("ann", id, Attempt{Number: 2, Retries: 3, Tick: time.Unix(1e9, 0), After: worker.After{ID: "x", State: "canceled", Reason: reason}})
	s.Cleanup(tracker.Close)
	return s.near.Internal(door.Key{}).As(s.ctx(), "ann", id), listenTo(tracker)
}

// A listener is a tracker with the latest progress that it has passed on.
type listener struct {
	*Tracker
	progress atomic.Pointer[journal.Progress]
}

func listenTo(t *Tracker) *listener {
	l := &listener{Tracker: t}
	t.attempt.OnProgress = func(p journal.Progress) { l.progress.Store(&p) }
	return l
}

// reported returns the progress and the hint of t as text.
func reported(t *listener) string {
	f, p := t.Facts(), t.progress.Load()
	if p == nil {
		p = new(journal.Progress)
	}
	return fmt.Sprintf("%d/%d %s %v %v", p.Done, p.Total, p.Text, f.NoRetry, f.RetryIn)
}

func TestTracker_connectsAWorkerWithItsRun(t *testing.T) {
	t.Parallel()
	eachBackgroundWorker(t, func(t *testing.T, cfg Config) {
		cfg.Name, cfg.Allow = "pool/a", []string{"ann"} // The name of an owner ends at a slash.
		cfg.Prefetch = new(true)
		s := open(t, cfg)
		if got := s.pool.RunPolicy("work").Prefetch; got == nil || *got {
			t.Error("the function does not turn off the prefetch of its pool")
		}
		if got := s.pool.RunPolicy("work"); got.Retries != 3 || got.RetryOn.String() != "lost" || got.RetryDelay != 5*time.Second || got.Timeout != 10*time.Minute {
			t.Errorf("the policy is %+v", got)
		}
		if got := s.pool.Schedules(); !slices.Equal(got, []worker.Schedule{{Endpoint: "work", Cron: "0 3 * * *", Timezone: "Europe/Berlin", Unique: "u", Expires: "1m"}}) {
			t.Errorf("the schedules are %+v", got)
		}
		if s.pool.Allows("app:pool") != nil || s.pool.Allows("app:other") == nil {
			t.Error("the pool must allow the owner of its own schedules, and that of no others")
		}
		work, to := cluster.Func[string, any]("work"), s.near.Portal(s.to.ID())
		for how, hint := range map[string]string{"fail": "false 0s", "final": "true 0s", "bad": "true 0s", "later": "false 1m30s"} {
			ctx, tracker := s.track("Stop")
			if _, err := work.Call(ctx, to, how); err == nil || reported(tracker) != "2/3 Stop "+hint {
				t.Errorf("%s: %v, and it has reported %q", how, err, reported(tracker))
			}
		}
		s.checkSnooze(to)
		ctx, tracker := s.track("Stop")
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		tracker.attempt.OnProgress = func(p journal.Progress) {
			if p.Text == "Stop" {
				cancel()
			}
		}
		_, err := work.Call(ctx, to, "wait")
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("the last report has not arrived during the job: %v", err)
		}
	})
}

// checkSnooze checks that the worker has declared requeue_on_drain, and that its snooze is reported.
func (s *fixture) checkSnooze(to *cluster.Portal) {
	if !s.pool.RunPolicy("work").RequeueOnDrain {
		s.Error("the policy lacks RequeueOnDrain")
	}
	ctx, tracker := s.track("Stop")
	_, err := cluster.Func[string, any]("work").Call(ctx, to, "snooze")
	if e, ok := errors.AsType[*cluster.RemoteError](err); !ok || e.Type != attempt.SnoozedType || reported(tracker) != "2/3 Stop false 1m0s" {
		s.Errorf("a snooze ends with %v, and has reported %q", err, reported(tracker))
	}
}

// servePreset is a worker whose endpoint safe has the preset, and whose endpoint own overrides most of it.
func servePreset() {
	idle := func(context.Context, any) (any, error) { return nil, nil }
	safe := worker.Func("safe", idle).AtLeastOnce()
	own := worker.Func("own", idle).WithLostAfter(time.Hour).AtLeastOnce().WithDefaults(worker.Defaults{Retries: 2, RetryOn: "lost", DeployWait: "5s"})
	once := worker.Func("once", idle).AtMostOnce()
	unsafe := worker.Func("unsafe", idle).WithDefaults(worker.Defaults{AtLeastOnce: new(false)})
	zero := worker.Func("zero", idle).WithDefaults(worker.Defaults{NoRetries: true, NoRequeueOnDrain: true})
	plain := worker.Func("plain", idle).WithDefaults(worker.Defaults{Timeout: "1m"})
	if err := worker.Serve(safe, own, once, unsafe, zero, plain); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

const presetNodeJS = `
const { serve, defaults, lostAfter } = require("./worker.cjs");
serve({
  safe: defaults({ atLeastOnce: true }, () => null),
  own: defaults({ atLeastOnce: true, retries: 2, retryOn: ["lost"], deployWait: "5s" }, lostAfter("1h", () => null)),
  once: defaults({ atMostOnce: true }, () => null),
  unsafe: defaults({ atLeastOnce: false }, () => null),
  zero: defaults({ retries: 0, requeueOnDrain: false }, () => null),
  plain: defaults({ timeout: "1m" }, () => null),
});
`

const presetPython = `
import worker

@worker.defaults(at_least_once=True)
def safe(job): pass

@worker.defaults(at_least_once=True, retries=2, retry_on="lost", deploy_wait="5s")
@worker.lost_after("1h")
def own(job): pass

@worker.defaults(at_most_once=True)
def once(job): pass

@worker.defaults(at_least_once=False)
def unsafe(job): pass

@worker.defaults(retries=0, requeue_on_drain=False)
def zero(job): pass

@worker.defaults(timeout="1m")
def plain(job): pass

worker.serve(safe, own, once, unsafe, zero, plain)
`

func TestRunPolicy_hasOnlyWhatAWorkerDeclares(t *testing.T) {
	t.Parallel()
	eachWorker(t, "preset", presetPython, presetNodeJS, func(t *testing.T, cfg Config) {
		s := open(t, cfg)
		for name, want := range map[string]runopt.Options{
			"safe":   {AtLeastOnce: new(true)},
			"once":   {AtMostOnce: true},
			"unsafe": {AtLeastOnce: new(false)},
			"zero":   {Retries: new(0), RequeueOnDrain: new(false)},
			"plain":  {Timeout: time.Minute},
			"own":    {AtLeastOnce: new(true), Retries: new(2), RetryOn: runopt.OnLost, DeployWait: 5 * time.Second, LostAfter: time.Hour},
		} {
			if got := s.pool.RunPolicy(name); got.Policy != want.Policy() || got.LostAfter != want.LostAfter {
				t.Errorf("%s has %+v", name, got)
			}
		}
	})
}

func TestTracker_wantsNoRetryAfterACancelByID(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.as("background"))
	for _, isByID := range []bool{false, true} {
		ctx, tracker := s.track("Stop")
		ctx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		tracker.attempt.OnProgress = func(journal.Progress) {
			wg.Go(func() {
				if !isByID {
					cancel()
				} else if _, err := s.near.CancelID(s.near.Internal(door.Key{}).As(s.ctx(), "bob", identity.New()), tracker.caller.id.String(), nil); err != nil {
					t.Error(err)
				}
			})
		}
		_, err := cluster.Func[string, any]("work").Call(ctx, s.near.Portal(s.to.ID()), "wait")
		wg.Wait()
		cancel()
		if noRetry := tracker.Facts().NoRetry; noRetry != isByID {
			t.Errorf("after %v, noRetry is %t", err, noRetry)
		}
	}
}

func TestCheckHello_refusesOnlyAHelperThatDropsOptions(t *testing.T) {
	t.Parallel()
	const ours = `"features":["clean","concurrent","flow","binary","ping","tags"`
	for members, isRefused := range map[string]bool{
		ours + `],"defaults":{}`:           true,
		ours + `,"repeats"],"defaults":{}`: false,
		ours + `]`:                         false,
		`"features":["clean"],"defaults":{"a":{"retries":1}}`: false,
	} {
		var hello worker.Frame
		if err := json.Unmarshal([]byte(`{"frame":"hello","version":1,"endpoints":[{"name":"a"}],`+members+`}`), &hello); err != nil {
			t.Fatal(err)
		}
		if err := CheckHello(&hello); (err != nil) != isRefused {
			t.Errorf("a hello with %s gets %v", members, err)
		}
	}
}

func TestTracker_connectsAProgramWithItsRun(t *testing.T) {
	t.Parallel()
	const script = `exec >&2; echo "$TANDEM_JOB_REPORT progress $TANDEM_ATTEMPT/$TANDEM_RETRIES $TANDEM_AFTER_STATE $TANDEM_AFTER_REASON"
		[ "$TANDEM_TICK" = 2001-09-09T01:46:40Z ] && echo "$TANDEM_JOB_REPORT retry 1m"; exit 1`
	s := open(t, Config{Workers: 1, Command: []string{"sh", "-c", script}, Protocol: Lines})
	discard := func(_, reading context.Context, stream *jobs.Stream) error {
		return stream.Copy(reading, func(jobs.Message) error { return nil })
	}
	for _, merge := range []bool{false, true} {
		ctx, tracker := s.track("a\x00b")
		work := &jobs.Work{Spec: jobs.Spec{Endpoint: "run", Program: &jobs.ExecArgs{Merge: merge}, NoInput: true}, Serve: discard}
		end := jobs.RunOn(ctx, s.near, s.near.Portal(s.to.ID()), work)
		if got, want := reported(tracker), "2/3 canceled a\uFFFDb false 1m0s"; got != want {
			t.Errorf("merge %v: %v, and it has reported %q, want %q", merge, end.Err, got, want)
		}
	}
}

func TestReportReader_findsReportsInAnyChunks(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		"M: progress 1\n50%M: progress 2/3 a b\r\nM: no-retry":                      "2/3 a b true 0s",
		"M: progress -1\nM: progress 1/x\nM: retry soon\nN: no-retry\nM:\nno-retry": "0/0  false 0s",
		"M: progress 7 " + strings.Repeat("x", 2*maxReport) + "\nM: retry 2s\n":     "7/0 " + strings.Repeat("x", maxProgressText) + " false 2s",
	} {
		for _, from := range []io.Reader{strings.NewReader(output), iotest.OneByteReader(strings.NewReader(output))} {
			heard := listenTo(new(Tracker))
			r := &reportReader{from: from, mark: []byte("M: "), tracker: heard.Tracker}
			if passed, _ := io.ReadAll(r); string(passed) != output || reported(heard) != want {
				t.Errorf("%.80q has reported %q, want %q", output, reported(heard), want)
			}
		}
	}
}

func TestTracker_declaredErrorWantsNoRetry(t *testing.T) {
	t.Parallel()
	tracker := new(Tracker)
	tracker.readRetryHint(&worker.Frame{Code: worker.CodeExpected})
	if !tracker.Facts().NoRetry {
		t.Error("it may be retried")
	}
}

func TestCheckHello_refusesWrongDeclarations(t *testing.T) {
	t.Parallel()
	daily := worker.Schedule{Endpoint: "f", Cron: "@daily"}
	for want, f := range map[string]worker.Frame{
		`defaults for "g"`:         {Defaults: map[string]worker.Defaults{"g": {}}},
		"retries":                  {Defaults: map[string]worker.Defaults{"f": {Retries: -1}}},
		"retry_on":                 {Defaults: map[string]worker.Defaults{"f": {RetryOn: "rain"}}},
		"retry_delay":              {Defaults: map[string]worker.Defaults{"f": {RetryDelay: "soon"}}},
		"timeout":                  {Defaults: map[string]worker.Defaults{"f": {Timeout: "0s"}}},
		`schedule for "g"`:         {Schedules: []worker.Schedule{{Endpoint: "g", Cron: "@daily"}}},
		"two schedules":            {Schedules: []worker.Schedule{daily, daily}},
		"schedule of its":          {Schedules: []worker.Schedule{{Endpoint: "f", Cron: "61 * * * *"}}},
		strconv.Itoa(maxSchedules): {Schedules: make([]worker.Schedule, maxSchedules+1)},
	} {
		f.Kind, f.Version = worker.KindHello, worker.Version
		f.Endpoints = []worker.Declared{{Name: "f"}}
		if err := CheckHello(&f); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckHello = %v, want %q", err, want)
		}
	}
}
