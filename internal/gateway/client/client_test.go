package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A gateway closes a connection that has had no request for five seconds. A request that meets this close fails.
func TestClient_closesAnUnusedConnectionBeforeTheGatewayDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := New("127.0.0.1:1", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		near, far := net.Pipe()
		c.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(time.Second) // The request gives up meanwhile.
			return near, nil
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Millisecond)
		defer stop()
		if err := c.Check(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Check = %v, want a timeout", err)
		}
		_ = far.SetReadDeadline(time.Now().Add(5 * time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the gateway reads %v, want the end of the connection", err)
		}
	})
}

// A refusing is a gateway in the process that answers each request with a problem.
type refusing struct{ problem *web.Problem }

func (a refusing) RoundTrip(*http.Request) (*http.Response, error) {
	body, err := json.Marshal(a.problem)
	return &http.Response{StatusCode: a.problem.Status, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func TestClient_saysAfterAnInterruptThatWorkMayGoOn(t *testing.T) {
	t.Parallel()
	interrupt := errors.New("interrupt")
	ctx, stop := context.WithCancelCause(t.Context())
	stop(interrupt)
	cancel := func(p *web.Problem) error {
		_, err := (&Client{base: "http://in-process", inProcess: refusing{p}}).CancelRun(ctx, "3f2a91c4", api.Why{})
		return err
	}
	for _, route := range []lookup.Route{lookup.GatewayRun, lookup.GatewayCancel} {
		if err := cancel(api.ProblemAt(route, &runs.SilentError{What: "run 3f2a91c4"})); !errors.As(err, new(*web.Problem)) {
			t.Errorf("a cancel that is kept: %v", err)
		}
		if err := cancel(api.ProblemAt(route, interrupt)); !errors.Is(err, interrupt) {
			t.Errorf("a cancel that the interrupt has ended: %v", err)
		}
	}
}
