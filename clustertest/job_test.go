package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/worker"
)

const recordedScale = cluster.Func[float64, int]("scale")

func ExampleWithJob() {
	const Alert = cluster.Func[string, cluster.None]("alert")
	handler := func(ctx context.Context, mailer *cluster.Portal) error {
		text := fmt.Sprint("attempt ", worker.JobOf(ctx).Attempt)
		_, err := Alert.Queue(ctx, mailer, text, cluster.RunOptions{Delay: time.Hour})
		return err
	}

	ctx, recorder := clustertest.WithJob(context.Background(), clustertest.Job{Attempt: 2})
	if err := handler(ctx, recorder.Named("mailer")); err != nil {
		panic(err)
	}
	for _, run := range recorder.Queued() {
		fmt.Println(run.Actor, run.Endpoint, run.Arg, run.Options.Delay)
	}
	// Output: mailer alert "attempt 2" 1h0m0s
}

func TestWithJob_givesAHandlerItsJob(t *testing.T) {
	t.Parallel()
	parent, cancel := context.WithCancelCause(t.Context())
	ctx, recorder := clustertest.WithJob(parent, clustertest.Job{ID: "id", Function: "scale", Attempt: 2, Tick: time.Unix(60, 0)})
	worker.Report(ctx, worker.Progress{Done: 1})
	cancel(errors.New("stop"))
	j := worker.JobOf(ctx)
	got := fmt.Sprintln(worker.InfoOf(ctx).ID, j.Function, j.Attempt, j.Retries, j.Tick.Unix(), j.After == nil, context.Cause(ctx))
	if want := "id scale 2 1 60 true stop\n"; got != want {
		t.Errorf("the job is %q, want %q", got, want)
	}
	if reports := recorder.Reports(); !slices.Equal(reports, []worker.Progress{{Done: 1}}) {
		t.Errorf("Reports() = %v, want one", reports)
	}
}

func TestWithJob_hasTheResultsOrTheErrorOfEarlierWork(t *testing.T) {
	t.Parallel()
	ctx, _ := clustertest.WithJob(t.Context(), clustertest.Job{Results: []any{2, 3}})
	if got, err := worker.Results[int](ctx); !slices.Equal(got, []int{2, 3}) || worker.AfterErr(ctx) != nil {
		t.Errorf("Results = %v, %v; want 2 and 3, and no AfterErr", got, err)
	}
	if got, err := worker.Results[string](ctx); err == nil {
		t.Errorf("Results of another type = %q, want an error", got)
	}
	ctx, _ = clustertest.WithJob(t.Context(), clustertest.Job{AfterErr: &worker.AfterError{Message: "torn"}})
	_, err := worker.Result[int](ctx)
	if e, ok := errors.AsType[*worker.AfterError](err); !ok || e.Message != "torn" || worker.JobOf(ctx).After.State != "error" {
		t.Errorf("Result = %v after %+v, want the error torn", err, worker.JobOf(ctx).After)
	}
}

func TestSnooze_matchesOneWithTheSameDelay(t *testing.T) {
	t.Parallel()
	if err := worker.Snooze(time.Minute); !errors.Is(err, worker.Snooze(time.Minute)) || errors.Is(err, worker.Snooze(time.Hour)) {
		t.Error("a snooze of a minute must match another, and none of an hour")
	}
}

func TestWithJob_keepsRunsFromARealNode(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, recorder := clustertest.WithJob(t.Context(), clustertest.Job{})
		run, err := recordedScale.Queue(ctx, c.Node("a").Named("pictures"), 2, cluster.RunOptions{})
		if got := recorder.Queued(); len(got) != 1 || got[0].ID != run.ID() {
			t.Errorf("Queued() = %+v after %v, want the run %s", got, err, run.ID())
		}
	})
}

func TestRecorder_notesOnlyValidRunsAndSchedules(t *testing.T) {
	t.Parallel()
	var recorder clustertest.Recorder
	ctx, p := t.Context(), recorder.Named("pictures")
	daily := cluster.Schedule{Cron: "@daily", Options: cluster.RunOptions{Retries: 3}}
	run, err := recordedScale.Queue(ctx, p, 2, cluster.RunOptions{})
	if err := errors.Join(err, recordedScale.Schedule(ctx, p, "ann", 0.5, daily)); err != nil {
		t.Fatal(err)
	}
	errorOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"a call":         errorOf(recordedScale.Call(ctx, p, 1)),
		"a wait":         errorOf(run.Wait(ctx)),
		"a cancel":       run.Cancel(ctx, nil),
		"a wrong option": errorOf(recordedScale.Queue(ctx, p, 1, cluster.RunOptions{Replace: true})),
		"a wrong cron":   recordedScale.Schedule(ctx, p, "bob", 1, cluster.Schedule{Cron: "often"}),
	} {
		if !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("%s: got %v, want ErrMisuse", name, err)
		}
	}
	if _, err := recordedScale.Queue(ctx, p, math.NaN(), cluster.RunOptions{}); !errors.As(err, new(*cluster.BadMessage)) {
		t.Errorf("Queue(NaN) = %v, want a BadMessage", err)
	}
	if len(recorder.Queued()) != 1 || len(recorder.Scheduled()) != 1 {
		t.Fatalf("got %+v and %+v, want one run and one schedule", recorder.Queued(), recorder.Scheduled())
	}
	var arg float64
	s := recorder.Scheduled()[0]
	err = s.Decode(&arg)
	if got, want := fmt.Sprintln(s.ID, s.Cron, s.Options.Retries, arg, err), "ann @daily 3 0.5 <nil>\n"; got != want {
		t.Errorf("the schedule is %q, want %q", got, want)
	}
}

func TestRequest_DecodeRefusesUnknownFields(t *testing.T) {
	t.Parallel()
	for text, isValid := range map[string]bool{`{"Width":2}`: true, `{"Width":2,"Height":0}`: true, `{"Width":2,"Height":3}`: false} {
		var arg struct{ Width int }
		r := clustertest.Request{Arg: text}
		if err := r.Decode(&arg); (err == nil) != isValid {
			t.Errorf("Decode of %s = %v, want success: %t", text, err, isValid)
		}
	}
}
