//go:build unix

package client_test

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/testkit"
)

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

func TestResult_keepsTheFractionOfAWholeFloatOfGo(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	w.allowOwner(t, "web")
	for _, p := range []*cluster.Portal{w.client(t, "web").Named("jobs"), w.machine(t, "web").Named("jobs")} {
		equal(t, must(echo.Call(ctx, p, 10.0))(t), any(10.0))
		run := must(echo.Queue(ctx, p, []any{10.0, 1}, options{}))(t)
		equal(t, must(run.Wait(ctx))(t).([]any)[0], any(10.0))
		history := runs.Client{Node: w.Node()}
		record := must(history.Record(ctx, must(history.Find(ctx, run.ID()))(t)))(t)
		equal(t, string(record.Result), "[10.0,1]")
	}
	equal(t, strings.TrimSpace(w.request(t, http.MethodPost, "/v1/actors/jobs/echo", "[10.0]", http.Header{"Content-Type": {"application/json"}})), "[10.0]")
}

// In a stored result, a tab may stand for the fraction of a whole float of Go.
func TestSchedule_aTabOfItsUserIsNoFraction(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	show := cluster.Func[value.Undecoded, string]("show").Serve(func(_ context.Context, arg value.Undecoded) (string, error) {
		text, err := arg.JSON()
		return string(text), err
	})
	must(w.Node().Spawn(ctx, "tabs", show))(t)
	const body = "{\"cron\":\"@every 100h\",\"actor\":\"tabs\",\"endpoint\":\"show\",\"arg\":[1\t,2.0,3\t]}"
	t.Log(w.request(t, http.MethodPut, "/v1/schedules/tabs", body, http.Header{"Content-Type": {"application/json"}}))
	run := must(cluster.Func[any, string]("show").RunSchedule(ctx, w.client(t, "web").Named("tabs"), "tabs"))(t)
	equal(t, must(run.Wait(ctx))(t), "[1,2.0,3]")
}
