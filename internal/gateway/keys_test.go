package gateway

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestKeys_nothingRunsTwice(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	var runs atomic.Int32
	goOn := make(chan struct{}, 8)
	const pay = cluster.Func[int, int]("pay")
	_, err := w.far.Spawn(t.Context(), "bank", pay.Serve(func(ctx context.Context, n int) (int, error) {
		runs.Add(1)
		select {
		case <-goOn:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if n < 0 {
			return 0, errors.New("no money")
		}
		return n, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	const path = "/v1/actors/bank/pay"
	first := make(chan string, 1)
	go func() {
		_, body := w.do("POST", path, "5", "Idempotency-Key: a")
		first <- body
	}()
	testkit.Eventually(w, "it runs", func() bool { return runs.Load() == 1 })
	resp, body := w.do("POST", path, "5", "Idempotency-Key: a")
	if p := w.problem(resp, body); p.Code != "key-running" || p.Status != 409 {
		t.Errorf("while it runs: %s", body)
	}
	goOn <- struct{}{}
	if got := <-first; got != "5" {
		t.Errorf("the first got %s", got)
	}
	resp, body = w.do("POST", path, "5", "Idempotency-Key: a")
	if body != "5" || resp.Header.Get(headerReplayed) != "true" || runs.Load() != 1 {
		t.Errorf("the second got %s, %v, after %d runs", body, resp.Header, runs.Load())
	}
	resp, body = w.do("POST", path, "6", "Idempotency-Key: a")
	if p := w.problem(resp, body); p.Code != "key-reused" || p.Status != 422 {
		t.Errorf("another request: %s", body)
	}
	for i := range 2 { // A failure is kept as well.
		goOn <- struct{}{}
		if resp, body = w.do("POST", path, "-1", "Idempotency-Key: b"); !strings.Contains(body, "no money") || runs.Load() != 2 {
			t.Errorf("failure %d: %s, %s, after %d runs", i, resp.Status, body, runs.Load())
		}
	}
	<-goOn
	for i := range 2 { // So is a timeout.
		if resp, body = w.do("POST", path, "7", "Idempotency-Key: c", "X-Request-Timeout: 3s"); resp.StatusCode != 504 || runs.Load() != 3 {
			t.Errorf("deadline %d: %s, %s, after %d runs", i, resp.Status, body, runs.Load())
		}
	}
}

// A client that has given up learns that its work had begun. The work does not run again.
func TestKeys_disconnectKeepsTheKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan error, 1)
	go func() {
		_, err := w.client.Do(w.request("POST", "/v1/actors/math/wait", `""`, "Idempotency-Key: k").WithContext(ctx))
		left <- err
	}()
	testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
	leave()
	if err := <-left; err == nil {
		t.Error("answered a client that left")
	}
	if err := w.end(); err == nil || !strings.Contains(err.Error(), "client disconnected") {
		t.Errorf("the endpoint was %v", err)
	}
	testkit.Eventually(w, "idle", w.isIdle)
	resp, body := w.do("POST", "/v1/actors/math/wait", `""`, "Idempotency-Key: k")
	if p := w.problem(resp, body); p.Code != codeCanceled || resp.Header.Get(headerReplayed) != "true" || !strings.Contains(p.Hint, "use a new key") {
		t.Errorf("repeated: %s", body)
	}
}

// A request that reached no actor, as the node had no connection, runs again when repeated.
func TestKeys_undeliveredRequestFreesTheKey(t *testing.T) {
	slow(t)
	w := newWorld(t, Config{})
	bus := transport.NewMemory().Attach()
	w.gateway.Use(w.node(cluster.Config{Name: "away", Bus: bus, LinkTimeout: 3 * time.Second}))
	bus.Disconnect()
	if resp, body := w.do("POST", "/v1/actors/math/double", "3", "Idempotency-Key: a"); resp.StatusCode < 500 {
		t.Errorf("without a connection: %s, %s", resp.Status, body)
	}
	w.gateway.Use(w.near)
	if resp, body := w.do("POST", "/v1/actors/math/double", "3", "Idempotency-Key: a"); body != "6" {
		t.Errorf("with one: %s, %s", resp.Status, body)
	}
}

func TestKeys_areBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gateway{keys: keyTable{Max: 2, MaxBytes: 4}}
		// try returns the code of the answer, or "ran" if the work has run. That calls meanwhile.
		try := func(key, result string, meanwhile func()) (code string) {
			a := g.once(ownedKey{Text: key}, [][32]byte{{}}, func() (*answer, bool) {
				code = "ran"
				meanwhile()
				return &answer{body: []byte(result)}, true
			})
			if a.problem != nil {
				return a.problem.Code
			}
			return code
		}
		expect := func(key, result, want string) {
			t.Helper()
			if got := try(key, result, func() {}); got != want {
				t.Errorf("%s: %q, want %q", key, got, want)
			}
		}
		try("runs", "", func() { // It keeps its position meanwhile.
			try("done", "1", func() { expect("more", "", codeBusy) })
			expect("more", "large", "ran") // The oldest answer goes.
			expect("more", "large", "key-done")
			expect("done", "1", "ran")
			time.Sleep(keyTTL - 1)
			expect("done", "1", "")
			time.Sleep(time.Nanosecond)
			expect("done", "1", "ran")
			expect("runs", "", "key-running")
		})
	})
}

// A key is free again only if nothing has run. An endpoint may fail with the errors that a refusal has.
func TestKeys_onlyARefusalFreesTheKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	var runs atomic.Int32
	failures := map[string]error{"busy": cluster.ErrBusy, "not found": cluster.ErrNotFound, "unreachable": cluster.ErrUnreachable, "too large": &cluster.TooLarge{}}
	_, err := w.far.Spawn(t.Context(), "bank", cluster.Func[string, int]("pay").Serve(func(_ context.Context, how string) (int, error) {
		runs.Add(1)
		return 0, failures[how]
	}))
	if err != nil {
		t.Fatal(err)
	}
	for how := range failures {
		runs.Store(0)
		want := int32(1)
		if how == "busy" { // With that, an endpoint says that it has done nothing.
			want = 2
		}
		for range 2 {
			w.do("POST", "/v1/actors/bank/pay", `"`+how+`"`, "Idempotency-Key: "+how)
		}
		if got := runs.Load(); got != want {
			t.Errorf("%s: the endpoint was called %d times, want %d", how, got, want)
		}
	}
	for _, wrong := range [][2]string{{"nobody/pay", `""`}, {"bank/nothing", `""`}, {"bank/pay", "1"}} {
		w.do("POST", "/v1/actors/"+wrong[0], wrong[1], "Idempotency-Key: "+wrong[0])
		if resp, body := w.do("POST", "/v1/actors/bank/pay", `""`, "Idempotency-Key: "+wrong[0]); resp.StatusCode != 200 {
			t.Errorf("after a request for %s with %s: %s", wrong[0], wrong[1], body)
		}
	}
}

// The work may have been done before the link was lost.
func TestKeys_aLostLinkKeepsTheKey(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		far, runs := c.Node("far"), 0
		_, err := far.Spawn(t.Context(), "bank", cluster.Func[int, int]("pay").Serve(func(context.Context, int) (int, error) {
			if runs++; runs == 1 {
				c.Partition(far)
			}
			return 0, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		g := New(Config{Insecure: true})
		g.Use(c.Node("near"))
		defer g.links.Load().Close()
		for i := range 2 {
			r, w := httptest.NewRequest("POST", "http://localhost/v1/actors/bank/pay", strings.NewReader("1")), httptest.NewRecorder()
			r.Header.Set("Idempotency-Key", "k")
			g.web.Handler().ServeHTTP(noDeadlines{w}, r)
			if !strings.Contains(w.Body.String(), string(job.CodeLinkLost)) || runs != 1 {
				t.Errorf("request %d: %s, after %d runs", i+1, w.Body, runs)
			}
			c.Heal()
			time.Sleep(time.Minute)
		}
	})
}

// noDeadlines is a recorder that accepts deadlines.
type noDeadlines struct{ *httptest.ResponseRecorder }

func (noDeadlines) SetWriteDeadline(time.Time) error { return nil }
func (noDeadlines) SetReadDeadline(time.Time) error  { return nil }
