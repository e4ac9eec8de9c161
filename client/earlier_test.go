//go:build unix

package client_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	runattempt "github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// asEarlier returns JSON as a program of release 0.6 reads it.
func asEarlier(t *testing.T, text []byte) string {
	t.Helper()
	var compact bytes.Buffer
	wantIs(t, json.Compact(&compact, text), nil)
	return compact.String()
}

// request sends a request of the owner web to the gateway, and returns the body of the answer.
func (w *world) request(t *testing.T, method, path, body string, h http.Header) string {
	t.Helper()
	agent := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	req := must(http.NewRequestWithContext(testkit.Soon(t), method, w.URL()+"/gateway"+path, strings.NewReader(body)))(t)
	req.Header = h.Clone()
	req.Header.Set("Authorization", "Bearer "+must(w.LoginToken(t.Context(), "web"))(t))
	resp := must(agent.Do(req))(t)
	defer resp.Body.Close()
	return string(must(io.ReadAll(resp.Body))(t))
}

// askAsEarlier sends r as a node of release 0.6 does, which names no format.
func (w *world) askAsEarlier(t *testing.T, r runapi.Request) string {
	t.Helper()
	r.Owner = "web"
	r.Actor, r.Endpoint = "jobs", string(echo)
	ask := cluster.Func[runapi.Request, runapi.Answer](calls.BackendEndpoint)
	a := must(ask.Call(testkit.Soon(t), w.Node().Internal(door.Key{}).Service(w.Node().ID().Node, "run requests"), r))(t)
	if a.Failure != nil {
		t.Fatal(a.Failure.Text)
	}
	return string(a.Result)
}

// wantForEarlier checks the result of an ended run for each kind of reader of release 0.6.
func (w *world) wantForEarlier(t *testing.T, run, want string) {
	t.Helper()
	var id identity.UUID
	wantIs(t, id.UnmarshalText([]byte(run)), nil)
	equal(t, w.askAsEarlier(t, runapi.Request{Op: runapi.Wait, Run: id}), want)
	earlier := http.Header{"X-Tandem-Part": {"gateway"}, "User-Agent": {"node"}}
	for way, got := range map[string]string{
		"step":   w.askAsEarlier(t, runapi.Request{Op: runapi.ReadAfter, Run: id, Awaited: &runattempt.Awaited{ID: id}, Part: runattempt.PartResult}),
		"state":  w.request(t, http.MethodGet, "/v1/runs/"+run, "", earlier),
		"events": w.request(t, http.MethodGet, "/v1/runs/"+run+"/events", "", earlier),
	} {
		if !strings.Contains(got, `"result":`+want) {
			t.Errorf("%s: got %s, want the result %s", way, got, want)
		}
	}
}

func TestEarlier_readerGetsAResultWithoutPlainJSONAsItIsStored(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const nan = `{"$float":"nan"}`
	var run struct{ ID string }
	wantIs(t, json.Unmarshal([]byte(w.request(t, http.MethodPost, "/v1/actors/jobs/"+string(echo), nan, http.Header{
		"Content-Type": {"application/json; format=tandem-values"}, "X-Tandem-Queue": {"true"}, "Prefer": {"respond-async"},
	})), &run), nil)
	node := w.machine(t, "web").Named("jobs")
	wantIs(t, errOf(must(echo.FindRun(testkit.Soon(t), node, run.ID))(t).Wait(testkit.Soon(t))), cluster.ErrMisuse)
	w.wantForEarlier(t, run.ID, nan)
}

func TestEarlier_readerGetsAWholeFloatOfGoAsAnInteger(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	w.allowOwner(t, "web")
	for _, p := range []*cluster.Portal{w.client(t, "web").Named("jobs"), w.machine(t, "web").Named("jobs")} {
		equal(t, must(echo.Call(ctx, p, 10.0))(t), any(10.0))
		run := must(echo.Queue(ctx, p, []any{10.0, 1}, options{}))(t)
		equal(t, must(run.Wait(ctx))(t).([]any)[0], any(10.0))
		w.wantForEarlier(t, run.ID(), "[10,1]")
		// A gateway of that release, as in each of its services, passes on what is stored.
		history := runs.Client{Node: w.Node()}
		record := must(history.Record(ctx, must(history.Find(ctx, run.ID()))(t)))(t)
		equal(t, asEarlier(t, record.Result), "[10,1]")
	}
	equal(t, w.askAsEarlier(t, runapi.Request{Op: runapi.Call, Arg: []byte("[10.0]")}), "[10]")
	equal(t, strings.TrimSpace(w.request(t, http.MethodPost, "/v1/actors/jobs/echo", "[10.0]", http.Header{"Content-Type": {"application/json"}})), "[10.0]")
}

func TestEarlier_actorGetsAWholeFloatOfGoAsAnInteger(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	earlier := cluster.Func[value.Undecoded, string]("show").Serve(func(_ context.Context, arg value.Undecoded) (string, error) {
		text, err := arg.StoredJSON()
		return asEarlier(t, text), err
	})
	must(w.Node().Spawn(ctx, "earlier", earlier))(t)
	equal(t, must(cluster.Func[[]float64, string]("show").Call(ctx, w.client(t, "web").Named("earlier"), []float64{10}))(t), "[10]")
	// Other languages have always sent the fraction.
	got := w.request(t, http.MethodPost, "/v1/actors/earlier/show", "[10.0]", http.Header{"Content-Type": {"application/json"}})
	equal(t, strings.TrimSpace(got), `"[10.0]"`)
}

func TestEarlier_gatewayGetsAWholeFloatOfGoAsAnInteger(t *testing.T) {
	t.Parallel()
	bodies := make(chan []byte, 1)
	earlier := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			bodies <- body
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = io.WriteString(w, `{"status":422,"code":"invalid","detail":"no"}`)
	}))
	t.Cleanup(earlier.Close)
	p := connect(t, client.Config{URL: earlier.URL, Token: "any"}).Named("jobs")
	ctx, arg := testkit.Soon(t), []float64{10}
	for way, send := range map[string]func() error{
		"call":     func() error { return errOf(echo.Call(ctx, p, arg)) },
		"queue":    func() error { return errOf(echo.Queue(ctx, p, arg, options{})) },
		"schedule": func() error { return echo.Schedule(ctx, p, "s", arg, cluster.Schedule{Cron: "@every 100h"}) },
	} {
		err := send()
		if len(bodies) == 0 {
			t.Fatalf("%s: nothing was sent: %v", way, err)
		}
		if got := asEarlier(t, <-bodies); !strings.Contains(got, "[10]") {
			t.Errorf("%s: the gateway reads %s, want [10]", way, got)
		}
	}
}
