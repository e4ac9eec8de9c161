package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestRuns_anIDStartsOneRunOfOneOwner(t *testing.T) {
	t.Parallel()
	cfg := Config{Tokens: people(t)}
	w := newRegistered(t, cfg)
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(cfg)
	modes := []string{queued, "Prefer: respond-async"}
	for _, mode := range modes {
		id := identity.New().String()
		start := "POST /v1/actors/math/double?run=" + id
		w.expect(404, "actor-not-found", "POST /v1/actors/none/none?run="+id, "", mode, as("alice"))
		for _, through := range []*world{w, other, w} {
			through.expect(202, id, start, "21", mode, as("alice"))
		}
		for _, mode := range modes {
			other.expect(422, "id-reused", start, "22", mode, as("alice"))
			other.expect(422, "id-reused", start, "21", mode, as("bob"))
			other.expect(422, "id-reused", start, "21", mode, as("bob"), "Idempotency-Key: k")
		}
	}
	if list := w.list("", as("alice")); len(list.Runs) != 2 {
		t.Errorf("alice has the runs %+v", list.Runs)
	}
}

func TestRuns_anIDMustBeRecentOnlyInTheQuery(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	in := func(d time.Duration) string {
		id := identity.New()
		binary.BigEndian.PutUint64(id[:], uint64(time.Now().Add(d).UnixMilli())<<16|0x7000)
		return id.String()
	}
	for id, want := range map[string]string{
		"3f2a91c4":         "not a UUID",
		in(time.Hour):      "ahead",
		in(-2 * time.Hour): "the limit is",
		in(-time.Hour / 2): "older than the history",
	} {
		w.expect(422, want, "POST /v1/actors/math/double?run="+id, "1", queued)
	}
	for _, off := range []time.Duration{-30 * time.Second, 50 * time.Second} {
		w.expect(422, "differs from the gateway's clock", "POST /v1/actors/math/double?fresh=true&run="+in(off), "1", queued)
	}
	w.expect(422, "only a run", "POST /v1/actors/math/double?run="+in(0), "1")

	// The header takes any UUID in any spelling, and the query takes those without a time.
	const random = "3f2a91c4-0000-4000-8000-000000000001"
	w.expect(202, random, "POST /v1/actors/math/double?run="+random, "1")
	for _, id := range []string{random, "d41d8cd9-8f00-b204-e980-0998ecf8427e", "c232ab00-9414-11ec-b3c8-9f6bdeced846", "00000000-0000-0000-0000-000000000001", in(time.Hour), in(-48 * time.Hour)} {
		w.expect(202, id, postDouble, "1", "X-Tandem-Run: "+id)
		w.expect(202, id, postDouble, "1", "X-Tandem-Run: "+strings.ToUpper(strings.ReplaceAll(id, "-", "")))
		w.expect(422, "id-reused", postDouble, "2", "X-Tandem-Run: "+id)
		w.expect(200, id, "GET /v1/runs?limit=1", "")
	}
}

func TestRuns_aKeyRepeatsTheFailureOfItsStart(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	var calls atomic.Int32
	fail := func(context.Context, *cluster.Child[cluster.None, int, int], int) (int, error) {
		calls.Add(1)
		return 0, errors.New("half done")
	}
	if _, err := w.near.Spawn(t.Context(), "shaky", cluster.Task[int, cluster.None, int, int, int]("job").Serve(fail)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		w.expect(500, "half done", "POST /v1/actors/shaky/job", "1", "Prefer: respond-async", "Idempotency-Key: k")
	}
	if n := calls.Load(); n != 1 {
		t.Errorf("the work has begun %d times", n)
	}
}

// A busWithoutQueue gets no answer from the queue.
type busWithoutQueue struct{ *transport.NATS }

func (b busWithoutQueue) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if _, isToQueue := queue.SenderOf("", subject); !isToQueue {
		return b.NATS.Request(ctx, subject, data)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestLongRuns_aKeyNeedsAMajority(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	w := newRegistered(t, Config{Insecure: true})
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: w.join})
	if err != nil {
		t.Fatal(err)
	}
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Bus: busWithoutQueue{bus}})}
	other.serve(Config{Insecure: true})
	other.expect(503, "no-majority", "POST /v1/actors/math/double", "1", queued, "Idempotency-Key: k")
	other.expect(503, "no-majority", "POST /v1/actors/math/double?run="+identity.New().String(), "1", "Prefer: respond-async", "Idempotency-Key: k")
}

// A busThatLosesARun calls lose in place of sending the first run to the queue, or else of the search for the dispatcher.
type busThatLosesARun struct {
	*transport.NATS
	losesSearch bool
	hasLost     atomic.Bool
	lose        func()
}

func (b *busThatLosesARun) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	request, _, _ := queue.DecodeRequest(data) // Other subjects have other messages.
	_, isLost := request.(*queue.Add)
	if b.losesSearch {
		_, isLost = queue.SenderOf(identity.DefaultRealm, subject)
	}
	if !isLost || b.hasLost.Swap(true) {
		return b.NATS.Request(ctx, subject, data)
	}
	b.lose()
	<-ctx.Done()
	return nil, ctx.Err()
}

// The port of a server outlives its gateway, and would wait in vain for such a request when the server stops.
func TestClose_endsAnUnconfirmedStartAtASharedPort(t *testing.T) {
	t.Parallel()
	closingDuringAStart(t, false).expect(502, "repeat the same request", "POST /v1/actors/math/double?run="+identity.New().String(), "1", queued)
}

func TestClose_refusesAStartThatLooksForTheQueue(t *testing.T) {
	t.Parallel()
	closingDuringAStart(t, true).expect(503, "the node is stopping", "POST /v1/actors/math/double", "1", queued)
}

// closingDuringAStart returns a gateway at a shared port, which closes when its bus loses a request.
func closingDuringAStart(t *testing.T, losesSearch bool) *world {
	w := newRegistered(t, Config{Insecure: true})
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: w.join})
	if err != nil {
		t.Fatal(err)
	}
	other := &world{T: t}
	other.near = w.node(cluster.Config{Name: "other", Bus: &busThatLosesARun{NATS: bus, losesSearch: losesSearch, lose: func() {
		if err := other.gateway.Close(testkit.Soon(t)); err != nil {
			t.Error(err)
		}
	}}})
	var port *httptest.Server
	other.serve(Config{Insecure: true, Share: func(h http.Handler) { port = httptest.NewServer(h) }})
	t.Cleanup(port.Close)
	other.url = port.URL
	return other
}

func TestRuns_aRepeatedKeyAddsItsRunToTheTreeOfTheJob(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	begin := w.serveMiddle()
	w.detach("repeat", "0", as("alice"), "X-Tandem-Unique: u") // So only the gateway remembers the last key.
	for key, mode := range map[string]string{"a": queued, "b": "Prefer: respond-async", "c": "X-Tandem-Unique: u"} {
		run := w.detach("repeat", "0", as("alice"), mode, "Idempotency-Key: "+key)
		m := begin()
		w.detach("repeat", "0", as("alice"), mode, "Idempotency-Key: "+key, m.header)
		w.expect(200, path.Base(run), "GET /v1/runs?tree="+m.request, "", as("alice"))
	}
}

func TestRuns_aFullQueueHasItsOwnType(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	small := queue.Pool{Name: "small", Node: "near", Endpoints: []string{"job"}, MaxQueued: 1}
	if _, err := queue.ClientOf(w.near.Internal(door.Key{}).Journal()).Ask(t.Context(), queue.Declare{Pools: []queue.Pool{small}}); err != nil {
		t.Fatal(err)
	}
	w.expect(202, "queued", "POST /v1/actors/small/job", "1", queued)
	w.expect(429, `"error_type":"queue_full"`, "POST /v1/actors/small/job", "1", queued)

	b := w.serveLender(pool.Config{Workers: 1, Calls: []string{"small"}}).borrow("")
	if got := b.expect(429, "busy", "POST /v1/actors/small/job", "1", queued, b.auth); strings.Contains(got, typeQueueFull) {
		t.Errorf("a job is told not to wait for room: %s", got)
	}
	b.finish("return")
}

func TestRuns_aRepeatWithAKeyAndAnIDIsReplayedAtAnotherGateway(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(Config{Insecure: true})
	headers := []string{queued, "Idempotency-Key: k", "X-Tandem-Run: " + identity.New().String()}
	for i, through := range []*world{w, other} {
		resp, body := through.do("POST", "/v1/actors/math/double", "21", headers...)
		if isReplayed := resp.Header.Get(headerReplayed) == "true"; resp.StatusCode != http.StatusAccepted || isReplayed != (i > 0) {
			t.Errorf("request %d gets %v, %s", i, resp.Header, body)
		}
	}
}
