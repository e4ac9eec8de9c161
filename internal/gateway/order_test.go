package gateway

import (
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestOrder_headersQueueARun(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	const double = "POST /v1/actors/math/double"
	w.expect(202, `"priority":-7`, double, "1", "X-Tandem-Priority: -7")
	w.expect(202, `"state":"queued"`, double, "1", "X-Tandem-Priority: 0")
	w.expect(202, `"group":"été 100%"`, double+"", "1", "X-Tandem-Group: "+url.PathEscape("été 100%"), "X-Tandem-Replace: true")
	w.expect(200, "2", double, "1", "X-Tandem-Replace: false")

	const key = "Idempotency-Key: k"
	w.expect(202, "", double, "1", key, "X-Tandem-Group: a")
	w.expect(202, "", double, "1", key, "X-Tandem-Group: %61", "X-Tandem-Priority: 0")
	for _, headers := range [][]string{{queued}, {"X-Tandem-Group: b"}, {"X-Tandem-Group: a", "X-Tandem-Priority: 1"}, {"X-Tandem-Group: a", "X-Tandem-Replace: true"}} {
		w.expect(422, "key-reused", double, "1", append(headers, key)...)
	}

	for header, want := range map[string]string{
		"X-Tandem-Priority: high": "not a whole number", "X-Tandem-Priority: 1.5": "not a whole number", "X-Tandem-Priority: 1000001": "from -1000000 to 1000000",
		"X-Tandem-Group: 100%": "percent-encode", "X-Tandem-Group: a%0Ab": "one line", "X-Tandem-Group: %FF": "UTF-8", "X-Tandem-Group: ": "is empty",
		"X-Tandem-Group: " + strings.Repeat("g", 256): "255 bytes", "X-Tandem-Replace: true": "has no group", "X-Tandem-Replace: yes": "neither true nor false",
		"X-Tandem-At-Once: 2": "has no batch", "X-Tandem-At-Once: -1": "negative",
	} {
		w.expect(400, want, double, "1", header)
		w.expect(400, want, "POST /v1/exec/math", "", header)
	}
	w.expect(400, "only a queued run", double, "1", "X-Tandem-Priority: 1", "X-Tandem-Queue: false")
}

func TestOrder_headersReachTheSpec(t *testing.T) {
	t.Parallel()
	batch := identity.New()
	in := new(runInput)
	in.Batch = batch.String()
	in.LostAfter = "90"
	in.OrderHeaders = api.OrderHeaders{Priority: "3", Group: "a%20b", Replace: "true", AtOnce: "2"}
	var err error
	if in.mode, err = in.Mode(http.Header{}, true); err != nil {
		t.Fatal(err)
	}
	if s := in.work(nil, 0).Spec; !in.mode.Queue || s.Priority != 3 || s.Group != "a b" || !s.Replace || s.AtOnce != 2 || s.Batch != batch || s.LostAfter != 90*time.Second {
		t.Errorf("the spec is %+v, and the mode %+v", s, in.mode)
	}
}

// A key holds at gateways of all releases, so they must agree on the hash.
func TestOrder_leavesTheHashOfOtherRequests(t *testing.T) {
	t.Parallel()
	g := newGateway(Config{})
	in := &runInput{Name: "sh", program: new(api.Program), Options: Options{Key: "k", Type: web.JSON, mode: api.Mode{Spec: job.Spec{Unattended: job.MaxCleanup}, Queue: true}}}
	b := g.newBody(t.Context())
	defer b.Free()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/exec/sh?arg=a", strings.NewReader("null"))
	got, err := b.readArgument(httptest.NewRecorder(), r, in, 1<<20)
	if want := sha256.Sum256([]byte(`"sh" "" "application/json" true program "arg=a" null`)); err != nil || got[0] != want {
		t.Errorf("the hash is %x, %v, want %x", got, err, want)
	}
}

func TestLostAfter_isCheckedAndIsPartOfAKey(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	const double, key = "POST /v1/actors/math/double", "Idempotency-Key: k"
	w.expect(202, "", double+"?lost_after=90", "1", queued) // It is an actor in Go.
	w.expect(202, "", double+"?lost_after=never", "1", queued, key)
	w.expect(202, "", double+"?lost_after=Never", "1", queued, key)
	for _, query := range []string{"", "?lost_after=91"} {
		w.expect(422, "key-reused", double+query, "1", queued, key)
	}
	for _, route := range []string{double, "POST /v1/exec/math"} {
		w.expect(400, "only a run can have lost_after", route+"?lost_after=1m", "")
		for _, text := range []string{"0", "-1", "9", "7d", "NaN", "soon"} {
			w.expect(400, "from 10s to 6d", route+"?lost_after="+text, "", queued)
		}
	}
}
