//go:build unix

package client_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestWait_withoutPlainJSONFailsOnlyWhoNeedsTheResult(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	token := must(w.LoginToken(ctx, "web"))(t)
	agent := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	var run struct {
		ID     string
		Result json.RawMessage
	}
	send := func(method, path, body string, h http.Header) {
		req := must(http.NewRequestWithContext(ctx, method, w.URL()+"/gateway"+path, strings.NewReader(body)))(t)
		req.Header = h
		h.Set("Authorization", "Bearer "+token)
		resp := must(agent.Do(req))(t)
		defer resp.Body.Close()
		wantIs(t, json.NewDecoder(resp.Body).Decode(&run), nil)
	}
	const nan = `{"$float":"nan"}`
	send(http.MethodPost, "/v1/actors/jobs/"+string(echo), nan, http.Header{
		"Content-Type": {"application/json; format=tandem-values"}, "X-Tandem-Queue": {"true"}, "Prefer": {"respond-async"},
	})
	jobs := w.client(t, "web").Named("jobs")
	wantIs(t, errOf(must(echo.FindRun(ctx, jobs, run.ID))(t).Wait(ctx)), cluster.ErrMisuse)
	wantIs(t, errOf(must(cluster.Func[any, cluster.None](echo).FindRun(ctx, jobs, run.ID))(t).Wait(ctx)), nil)

	send(http.MethodGet, "/v1/runs/"+run.ID, "", http.Header{"X-Tandem-Reads": {"tandem-values"}})
	equal(t, string(run.Result), nan)
}
