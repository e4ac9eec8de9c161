//go:build unix

package client_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/worker"
)

func TestClient_aWholeFloatInAnInterfaceStaysAFloat(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	jobs := w.client(t, "ann").Named("jobs")
	sent := []any{10.0, 10, -10}
	queued := must(echo.Queue(t.Context(), jobs, sent, cluster.RunOptions{}))(t)
	for _, got := range []any{must(echo.Call(t.Context(), jobs, sent))(t), must(queued.Wait(t.Context()))(t)} {
		equal(t, fmt.Sprintf("%T %T %T", got.([]any)...), "float64 uint64 int64")
	}
}

// Python and TypeScript make a BadRequest of a problem that is marked as rejected.
func TestGateway_marksTheRejectionOfAGoActor(t *testing.T) {
	t.Parallel()
	const check, relay = cluster.Func[string, int]("check"), cluster.Func[string, int]("relay")
	w := newWorld(t)
	shop := must(w.Node().Spawn(t.Context(), "shop", check.Serve(func(_ context.Context, how string) (int, error) {
		return 0, map[string]error{
			"bad":    fmt.Errorf("check: %w", worker.BadRequest(errors.New("no item"))),
			"joined": worker.BadRequest(errors.Join(errors.New("no item"), errors.New("no price"))),
			"fails":  errors.New("the disk is full"),
		}[how]
	})))(t)
	must(w.Node().Spawn(t.Context(), "front", relay.Serve(func(ctx context.Context, how string) (int, error) {
		return check.Call(ctx, shop, how)
	})))(t)
	token := must(w.LoginToken(t.Context(), "ann"))(t)
	agent := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	send := func(method, path, body string, queue []string, answer any) {
		req := must(http.NewRequestWithContext(t.Context(), method, w.URL()+"/gateway"+path, strings.NewReader(body)))(t)
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "X-Tandem-Queue": queue}
		if queue != nil {
			req.Header.Set("X-Tandem-Deploy-Wait", "0s")
		}
		resp, err := agent.Do(req)
		wantIs(t, err, nil)
		for frames := json.NewDecoder(resp.Body); frames.More(); {
			wantIs(t, frames.Decode(answer), nil)
		}
		wantIs(t, resp.Body.Close(), nil)
	}
	for _, c := range []struct{ target, body, called, queued string }{
		{"shop/check", `"bad"`, "failed true", "failed true"},
		{"shop/check", `"joined"`, "failed true", "failed true"},
		{"shop/check", `[1]`, "argument false", "failed true"},
		{"shop/check", `"fails"`, "failed false", "failed false"},
		{"front/relay", `"bad"`, "failed false", "failed false"},
	} {
		type problem struct {
			Code     string
			Rejected bool
		}
		var called problem
		var run struct{ ID string }
		var end struct{ Problem problem }
		send(http.MethodPost, "/v1/actors/"+c.target, c.body, nil, &called)
		send(http.MethodPost, "/v1/actors/"+c.target, c.body, []string{"true"}, &run)
		send(http.MethodGet, "/v1/runs/"+run.ID+"/events", "", nil, &end)
		equal(t, fmt.Sprint(c.target, c.body, called, end.Problem), fmt.Sprintf("%s%s{%s} {%s}", c.target, c.body, c.called, c.queued))
	}
}
