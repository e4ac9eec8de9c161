package runopt_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// options parses text like "retries=3 at-least-once=true".
func options(t *testing.T, text string) *runopt.Options {
	t.Helper()
	o := new(runopt.Options)
	if err := o.SetAll(strings.Fields(strings.ReplaceAll(text, "=", " "))...); err != nil {
		t.Fatal(err)
	}
	return o
}

// repeats says what the rules repeat, and with which lease and wait for a deploy.
func repeats(r *runopt.Rules) string {
	var parts []string
	if r.Retries > 0 {
		parts = append(parts, fmt.Sprintf("%d on %v", r.Retries, r.RetryOn))
	}
	if r.Losses > 0 {
		parts = append(parts, fmt.Sprintf("%d losses", r.Losses))
	}
	if r.RequeueOnDrain {
		parts = append(parts, "drains")
	}
	if lease := r.Lease(0, 0, 0); lease > 0 {
		parts = append(parts, "lease "+runopt.LostAfter(lease).String())
	}
	if r.DeployWait > 0 {
		parts = append(parts, "wait "+runopt.LostAfter(r.DeployWait).String())
	}
	return strings.Join(parts, "; ")
}

func TestResolve_repeatsInterruptedWorkUnlessItSaysOtherwise(t *testing.T) {
	t.Parallel()
	const (
		byDefault = "3 losses; drains; lease 15m; wait 1h"
		never     = "wait 1h"
		preset    = "25 on error,drained,lost; drains; lease 45s; wait 1h"
	)
	for _, c := range []struct {
		kind                runopt.Kind
		run, function, want string
	}{
		{runopt.Work, "", "", byDefault},
		{runopt.Work, "at-most-once=false", "", byDefault},
		{runopt.Work, "retries=5", "", "5 on error,drained,lost; drains; lease 15m; wait 1h"},
		{runopt.Work, "retries=5", "at-most-once=true", "5 on error,drained,lost; drains; lease 15m; wait 1h"},
		{runopt.Work, "at-most-once=true", "", never},
		{runopt.Work, "retries=0", "", never},
		{runopt.Work, "at-least-once=false", "", never},
		{runopt.Work, "", "at-most-once=true", never},
		{runopt.Work, "", "retries=0", never},
		{runopt.Work, "", "at-least-once=false", never},
		{runopt.Work, "retries=0", "retries=3 requeue-on-drain=true", never},
		{runopt.Work, "at-most-once=true", "at-least-once=true", never},
		{runopt.Work, "retries=0 at-least-once=true", "", never},
		{runopt.Work, "", "retries=0 at-least-once=true", never},
		{runopt.Work, "at-least-once=true", "", preset},
		{runopt.Work, "", "at-least-once=true", preset},
		{runopt.Work, "at-least-once=true", "at-most-once=true deploy-wait=5s", preset},
		{runopt.Work, "at-least-once=true retries=2 retry-on=timeout deploy-wait=0s", "", "2 on timeout; drains; lease 45s"},
		{runopt.Work, "retries=2 retry-on=error", "", "2 on error; wait 1h"},
		{runopt.Work, "", "retry-on=error,lost", "3 losses; lease 15m; wait 1h"},
		{runopt.Work, "requeue-on-drain=false", "", "3 losses; lease 15m; wait 1h"},
		{runopt.Work, "retries=0 requeue-on-drain=true", "", "drains; wait 1h"},
		{runopt.Work, "", "deploy-wait=0s", "3 losses; drains; lease 15m"},

		{runopt.Call, "", "", ""},
		{runopt.Call, "retries=2", "", "2 on error,drained,lost; lease 15m"},
		{runopt.Call, "", "at-least-once=true", preset},

		{runopt.NoKind, "", "", ""},
		{runopt.NoKind, "retries=2", "", "2 on error,drained"},
		{runopt.NoKind, "retries=0", "requeue-on-drain=true", "drains"},
		{runopt.NoKind, "", "at-least-once=true", preset},
	} {
		rules := runopt.Resolve(c.kind, options(t, c.run), options(t, c.function).Policy())
		if got := repeats(&rules); got != c.want {
			t.Errorf("kind %d, run %q, function %q: got %q, want %q", c.kind, c.run, c.function, got, c.want)
		}
	}
}

func TestResolve_takesEachOptionFromTheRunOrElseFromItsFunction(t *testing.T) {
	t.Parallel()
	function := runopt.Policy{Retries: 1, RetryOn: runopt.OnLost, RetryDelay: 1, Timeout: 1, DeployWait: 1, RequeueOnDrain: true}
	want := runopt.Rules{Retries: 1, RetryOn: runopt.OnLost, RetryDelay: 1, Timeout: 1, DeployWait: 1, RequeueOnDrain: true}
	if got := runopt.Resolve(runopt.Work, new(runopt.Options), function); got != want {
		t.Errorf("without options, the rules are %+v", got)
	}
	run := runopt.Options{Retries: new(2), RetryOn: runopt.OnError, RetryDelay: 2, Timeout: 2, DeployWait: -1, RequeueOnDrain: new(false)}
	want = runopt.Rules{Retries: 2, RetryOn: runopt.OnError, RetryDelay: 2, Timeout: 2, DeployWait: -1}
	if got := runopt.Resolve(runopt.Work, &run, function); got != want {
		t.Errorf("with all options, the rules are %+v", got)
	}
}

func TestLease_ofAPresetYieldsOnlyToWhatIsSaidBesideIt(t *testing.T) {
	t.Parallel()
	const preset = 45 * time.Second
	on, off := options(t, "at-least-once=true"), new(runopt.Options)
	ofRun, ofFunction := runopt.Resolve(runopt.Work, on, off.Policy()), runopt.Resolve(runopt.Work, off, on.Policy())
	plain := runopt.Resolve(runopt.Work, off, off.Policy())
	for i, c := range []struct{ got, want time.Duration }{
		{ofRun.Lease(time.Minute, time.Hour, 0), time.Minute},
		{ofRun.Lease(0, time.Hour, 0), preset},
		{ofFunction.Lease(0, time.Hour, 0), time.Hour},
		{ofFunction.Lease(0, 0, time.Hour), preset},
		{plain.Lease(0, 0, time.Hour), time.Hour},
		{plain.Lease(runopt.NeverLost, 0, 0), runopt.NeverLost},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %v, want %v", i, c.got, c.want)
		}
	}
}

func TestCheck_refusesAtMostOnceBesideAWishForRepeats(t *testing.T) {
	t.Parallel()
	for beside, isRefused := range map[string]bool{
		"retries=1": true, "at-least-once=true": true, "requeue-on-drain=true": true,
		"retries=0": false, "at-least-once=false": false, "requeue-on-drain=false": false,
	} {
		if err := options(t, "at-most-once=true "+beside).Check(); (err != nil) != isRefused {
			t.Errorf("beside %s: got %v", beside, err)
		}
	}
}
