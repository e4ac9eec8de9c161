package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// serveJob returns the node ann, whose cluster has the actor work on another node. That runs handler for workJob.
func serveJob(t *testing.T, handler func(context.Context, any) (any, error)) *cluster.Node {
	t.Helper()
	n := joinAs(t, "ann")
	far, err := cluster.Start(t.Context(), cluster.Config{Name: "far", Peer: n, CancelGrace: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	if _, err := far.Spawn(t.Context(), "work", cluster.Func[any, any]("run").Serve(handler)); err != nil {
		t.Fatal(err)
	}
	return n
}

func workJob() Job {
	return Job{Actor: "work", JSON: value.JSON(value.Null), Stdout: io.Discard, Stderr: io.Discard}
}

func TestJoined_worksAsItsOwnNodeAndNamesTheContext(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{0, 300 * time.Millisecond} { // A later failure follows the first frame.
		states := make(chan cluster.State, 1)
		n := serveJob(t, func(ctx context.Context, _ any) (any, error) {
			state, _ := cluster.Current(ctx)
			states <- state
			<-time.After(takes)
			return nil, errors.New("it is broken")
		})
		result, err := Exec(testkit.Soon(t), Joined(n), workJob())
		if err == nil || !strings.Contains(err.Error(), "it is broken") {
			t.Fatalf("after %v: got %v", takes, err)
		}
		if state := <-states; state.Peer != n.ID() || state.Context != result.ID {
			t.Errorf("after %v: %v has opened the context %v, and the job has the id %v", takes, state.Peer, state.Context, result.ID)
		}
	}
}

func TestJoined_interruptsInItsOwnNameAndTellsOfAbandonedWork(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancelCause(testkit.Soon(t))
	why := errors.New("interrupt")
	causes, release := make(chan error, 1), make(chan struct{})
	defer close(release)
	n := serveJob(t, func(ctx context.Context, _ any) (any, error) {
		interrupt(why)
		<-ctx.Done()
		causes <- context.Cause(ctx)
		<-release
		return "late", nil
	})
	job, notes := workJob(), ""
	job.Note = func(line string) { notes += line }
	if _, err := Exec(ctx, Joined(n), job); !errors.Is(err, why) {
		t.Fatalf("got %v", err)
	}
	if c, ok := errors.AsType[*cluster.Canceled](<-causes); !ok || c.Canceller != n.ID() || c.Reason() != "interrupt" {
		t.Errorf("the work has ended with %+v", c)
	}
	if !strings.Contains(notes, "was abandoned") {
		t.Errorf("the user is told %q", notes)
	}
}

func TestThrough_suggestsTheNameThatWasMeant(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/names" {
			fmt.Fprint(w, `{"names": ["echo", "worker"]}`)
			return
		}
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"status": 404, "code": "actor-not-found", "begun": false}`)
	}))
	defer server.Close()
	gw := must.Get(client.New(server.URL, ""))
	defer gw.Close()
	job := workJob()
	job.Actor = "wroker"
	_, ofExec := Exec(t.Context(), Through(gw), job)
	_, ofCancel := Through(gw).CancelActor(t.Context(), job.Actor, false, api.Why{})
	for command, err := range map[string]error{"exec": ofExec, "cancel": ofCancel} {
		failure, ok := errors.AsType[*cli.Error](err)
		if !ok || failure.Code != cli.NotFound || !strings.Contains(failure.Hint, command+" worker?") {
			t.Errorf("%s: got %#v", command, err)
		}
	}
}

func TestJoined_printsJSONAsItIs(t *testing.T) {
	t.Parallel()
	const text = `{"url":"<a?x=1&y=2>"}`
	var out strings.Builder
	job := workJob()
	job.JSON, job.Stdout = value.JSON(text), &out
	if _, err := Exec(testkit.Soon(t), Joined(serveJob(t, echo)), job); err != nil || out.String() != text+"\n" {
		t.Errorf("got %q, %v", &out, err)
	}
}

func TestJoined_tellsTheBeginAndTheNodeOfAFunction(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{nil, errors.New("it is broken")} {
		ctx := testkit.Soon(t)
		begun, begin := context.WithCancel(ctx)
		n := serveJob(t, func(context.Context, any) (any, error) {
			<-begun.Done()
			return nil, failure
		})
		job := workJob()
		job.InBatch, job.OnBegin = true, begin
		if got, err := Exec(ctx, Joined(n), job); (err == nil) != (failure == nil) || ctx.Err() != nil || got.Node != "far" {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

func TestThrough_asksForTheIDOfItsWorkEarly(t *testing.T) {
	t.Parallel()
	headers := make(chan http.Header, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		http.NotFound(w, r)
	}))
	defer server.Close()
	gw := must.Get(client.New(server.URL, ""))
	defer gw.Close()
	_, _ = Exec(testkit.Soon(t), Through(gw), workJob())
	if h := testkit.Receive(t, "the request", headers); h.Get("X-Tandem-Early-Id") != "true" || h.Get("Prefer") != api.PreferSteps {
		t.Errorf("the request has %v", h)
	}
}
