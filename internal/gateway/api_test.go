package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/telemetry"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files in testdata")

func TestGateway_describesItselfAsBefore(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Version: "test"})
	_, body := w.do("GET", "/openapi.json", "")
	var got bytes.Buffer
	if err := json.Indent(&got, []byte(body), "", "  "); err != nil || !strings.Contains(body, `"openapi":"3.1.0"`) {
		t.Fatalf("%v: %.100s", err, body)
	}
	if *rewrite {
		if err := os.WriteFile("testdata/openapi.json", got.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile("testdata/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("differs from testdata/openapi.json; a released API only grows; run with -rewrite (-want +got):\n%s", diff)
	}
}

// The cluster continues the client's trace, even if the node records none.
func TestRun_continuesTheTrace(t *testing.T) {
	otel.SetTextMapPropagator(propagation.Baggage{})
	w := newWorld(t, Config{})
	const where = cluster.Func[cluster.None, string]("where")
	_, err := w.far.Spawn(t.Context(), "tracer", where.Serve(func(ctx context.Context, _ cluster.None) (string, error) {
		return trace.SpanContextFromContext(ctx).TraceID().String() + " " + telemetry.InjectBaggage(ctx), nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	if _, body := w.do("POST", "/v1/actors/tracer/where", "", "traceparent: 00-"+id+"-00f067aa0ba902b7-01", "baggage: user=ann"); body != `"`+id+` user=ann"` {
		t.Errorf("the endpoint has the trace and baggage %s, want %s user=ann", body, id)
	}
}

// A cancel of one actor says how many others of its name go on, and all=true ends those, too.
func TestAPI_cancelsOneActorOrAllOfItsName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for _, n := range []*cluster.Node{w.near, w.far} {
		if _, err := n.Spawn(t.Context(), "math"); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		query  string
		others int
		all    []string
	}{{"", 2, nil}, {"?all=true&reason=enough", 0, []string{"math@near", "math@far"}}} {
		resp, body := w.do("DELETE", "/v1/actors/math"+tt.query, "")
		for range 30 { // On a busy machine, the others may not be counted in time. Then the next one of three is canceled.
			if tt.others == 0 || resp.StatusCode != 200 || strings.Contains(body, `"others"`) {
				break
			}
			if _, err := w.far.Spawn(t.Context(), "math"); err != nil {
				t.Fatal(err)
			}
			resp, body = w.do("DELETE", "/v1/actors/math"+tt.query, "")
		}
		var got api.Canceled
		if err := json.Unmarshal([]byte(body), &got); err != nil || resp.StatusCode != 200 || got.Others != tt.others || !slices.Equal(got.All, tt.all) {
			t.Errorf("%q: %s, %s", tt.query, resp.Status, body)
		}
	}
	resp, body := w.do("DELETE", "/v1/actors/math?all=true", "")
	if p := w.problem(resp, body); resp.StatusCode != 404 || p.Code != "actor-not-found" {
		t.Errorf("when none is left: %s", body)
	}
}
