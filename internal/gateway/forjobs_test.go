package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// lendToken sends the gateway and the token of its job, so that a test can act as that job. It ends as its first message
// says. After a cancel, it cleans up for as long as the file cleanup exists.
func lendToken(ctx context.Context, j *worker.Job, cleanup string) (worker.Info, error) {
	info := worker.InfoOf(ctx)
	err := j.Send([2]string{os.Getenv(grant.EnvGateway), info.Token})
	for m := range j.Messages(ctx) {
		switch string(m) {
		case `"fail"`:
			return info, errors.New("as you wish")
		case `"die"`:
			os.Exit(3)
		}
		return info, err
	}
	for _, err := os.Stat(cleanup); err == nil; _, err = os.Stat(cleanup) {
		<-time.After(time.Millisecond)
	}
	return info, err
}

// nextEvent returns the next frame that is no heartbeat.
func (r *clientStream) nextEvent() Frame {
	r.w.Helper()
	for {
		if f := r.next(); f.Type != frameHeartbeat {
			return f
		}
	}
}

// A lender is a pool whose jobs lend their tokens.
type lender struct {
	*world
	pool    *pool.Pool
	cfg     pool.Config
	forJobs *ForJobs
}

// run runs a subtest, whose world and lender report to that subtest.
func (l *lender) run(name string, test func(w *world, l *lender)) {
	l.Run(name, func(t *testing.T) {
		w, inner := *l.world, *l
		w.T = t
		inner.world = &w
		test(&w, &inner)
	})
}

// serveLender starts the pool lender on the near node, with the gateway for its jobs.
func (w *world) serveLender(cfg pool.Config) *lender {
	w.Helper()
	check := func(err error) {
		w.Helper()
		if err != nil {
			w.Fatal(err)
		}
	}
	jobs, err := parent.Provide(w.near)
	check(err)
	g := NewForJobs(Config{}, w.near)
	w.Cleanup(func() { check(g.Close(context.Background())) })
	cfg.Command = []string{os.Args[0]}
	cfg.Jobs = jobs
	cfg.Grants = g.Grants
	cfg.Ladder.Ask = testkit.Timeout
	cfg.Ping.Interval = -1 // A worker is not free while it answers a ping.
	p, err := pool.Start(testkit.Soon(w), cfg, nil)
	check(err)
	w.Cleanup(func() { check(p.Close(context.Background())) })
	_, err = w.near.Spawn(testkit.Soon(w), "lender", p.Endpoints()...)
	check(err)
	return &lender{w, p, cfg, g}
}

// A borrowed is a job of a lender. Its world sends requests to the gateway for jobs.
type borrowed struct {
	*world
	auth   string // the header with its token
	stream *clientStream
	owner  []string // the headers of its caller
}

// borrow starts a job with these headers.
func (l *lender) borrow(cleanup string, headers ...string) *borrowed {
	l.Helper()
	arg, _ := json.Marshal(cleanup)
	s := l.open("/v1/actors/lender/lend", string(arg), headers...)
	s.nextEvent()
	var lent [2]string
	if err := json.Unmarshal(s.nextEvent().Value, &lent); err != nil {
		l.Fatal(err)
	}
	inside := *l.world
	inside.url = lent[0]
	return &borrowed{&inside, "Authorization: Bearer " + lent[1], s, headers}
}

// finish sends the job its last message, and returns its last frame.
func (b *borrowed) finish(how string) Frame {
	b.Helper()
	b.stream.w.expect(200, "", "POST /v1/contexts/"+b.stream.id+"/messages", `"`+how+`"`, b.owner...)
	return b.stream.nextEvent()
}

// leaf opens a stream as the job.
func (b *borrowed) leaf() *clientStream {
	b.Helper()
	s := b.open("/v1/actors/math/repeat", "0", b.auth)
	s.nextEvent()
	return s
}

func TestForJobs(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{Tokens: people(t)})
	_, err := w.far.Spawn(testkit.Soon(w), "mirror", cluster.Func[cluster.None, string]("caller").Serve(func(ctx context.Context, _ cluster.None) (string, error) {
		state, _ := cluster.Current(ctx)
		return state.Peer.Name, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	l := w.serveLender(pool.Config{Concurrency: 4, Calls: []string{"math", "mirror", "entity:room"}})

	l.run("a job acts under the name of its caller", func(w *world, l *lender) {
		alice, bob := l.borrow("", as("alice"), "X-Tandem-For: carol"), l.borrow("", as("bob"))
		const ask = "POST /v1/actors/mirror/caller"
		alice.expect(200, `"alice/carol"`, ask, "{}", alice.auth)
		bob.expect(200, `"bob"`, ask, "{}", bob.auth)
		alice.expect(200, `"alice/carol/bob"`, ask, "{}", alice.auth, "X-Tandem-For: bob")
		alice.expect(401, "", ask, "{}", as("admin"))
		alice.expect(401, "", ask, "{}")
		w.expect(401, "", ask, "{}", alice.auth)
		if result := string(alice.finish("return").Result); !strings.Contains(result, "alice/carol") || strings.Contains(result, strings.Fields(alice.auth)[2]) {
			w.Errorf("the Info of the job is %s, want its caller and not its token", result)
		}
		alice.expect(401, "may have ended", ask, "{}", alice.auth)
		bob.expect(200, `"bob"`, ask, "{}", bob.auth)
		bob.finish("return")
	})
	l.run("it may do nothing else", func(_ *world, l *lender) {
		b := l.borrow("", as("admin"))
		defer b.finish("return")
		b.expect(403, "add lender to calls of the pool lender", "POST /v1/actors/lender/echo", "1", b.auth)
		b.expect(403, "add entity:math to calls", "POST /v1/actors/entity:math:k/echo", "1", b.auth)
		b.expect(403, "add entity:rooms to calls", "POST /v1/actors/entity:rooms:k/echo", "1", b.auth)
		b.expect(404, "no node starts entities", "POST /v1/actors/entity:room:a:b/echo", "1", b.auth)
		b.expect(403, "add other to calls", "POST /v1/exec/other", "", b.auth, "X-Tandem-Queue: true")
		for _, request := range []string{
			"DELETE /v1/actors/math", "GET /v1/contexts", "DELETE /v1/contexts?by=admin", "GET /v1/runs", "GET /v1/jobs",
			"GET /v1/names", "GET /v1/explain/" + b.stream.id, "POST /mcp",
		} {
			b.expect(403, "does not allow", request, "", b.auth)
		}
	})
	l.run("it uses only its own work", func(_ *world, l *lender) { usesOnlyItsOwnWork(l) })
	l.run("its keys are not those of its owner", func(w *world, l *lender) {
		const key = "Idempotency-Key: k"
		first, second := l.borrow("", as("alice")), l.borrow("", as("alice"))
		owners, jobs := w.detach("double", "1", as("alice"), key), first.detach("double", "1", first.auth, key)
		if again := second.detach("double", "1", second.auth, key); jobs == owners || again != jobs {
			w.Errorf("the owner gets %s, and the jobs get %s and %s", owners, jobs, again)
		}
		second.expect(200, `"result":2`, "GET "+jobs+"?wait=1m", "", second.auth)
		first.finish("return")
		second.finish("return")
	})
	l.run("a cancel passes on, and cleanup may call", func(w *world, l *lender) {
		cleanup := filepath.Join(w.TempDir(), "cleanup")
		if err := os.WriteFile(cleanup, nil, 0o600); err != nil {
			w.Fatal(err)
		}
		b := l.borrow(cleanup, as("alice"))
		s := b.leaf()
		if _, err := w.near.CancelID(w.near.Internal(door.Key{}).As(w.Context(), "carol", identity.New()), b.stream.id, errors.New("enough")); err != nil {
			w.Fatal(err)
		}
		if err, p := w.end(), s.nextEvent().Problem; !strings.HasPrefix(err.Error(), "canceled by carol@near: enough") || p.Canceller != "carol@near" {
			w.Errorf("the leaf ends with %v, and the job gets %+v", err, p)
		}
		b.expect(200, "4", "POST /v1/actors/math/double", "2", b.auth)
		if err := os.Remove(cleanup); err != nil {
			w.Fatal(err)
		}
		b.stream.nextEvent()
	})
	for how, want := range map[string]string{"return": "has ended", "fail": "has failed", "die": "has failed"} {
		l.run("its calls end with it, and its runs go on: "+how, func(w *world, l *lender) {
			b := l.borrow("", as("alice"))
			s, run := b.leaf(), b.detach("wait", `""`, b.auth)
			reader, err := b.client.Do(b.request("GET", run+"/events", "", b.auth))
			if err != nil {
				w.Fatal(err)
			}
			defer reader.Body.Close()
			b.finish(how)
			if err, p := w.end(), s.nextEvent().Problem; !strings.Contains(err.Error(), want) || p.Code != codeCanceled || p.Canceller != "lender@near" {
				w.Errorf("the leaf ends with %v, and the job gets %+v; want %q", err, p, want)
			}
			if rest, err := io.ReadAll(reader.Body); err != nil || !strings.Contains(string(rest), want) {
				w.Errorf("the reader of the run gets %s, %v; want %q", rest, err, want)
			}
			b.expect(401, "", "GET "+run, "", b.auth)
			w.expect(200, `"state":"running"`, "GET "+run, "", as("alice"))
			w.expect(200, "", "DELETE "+run, "", as("alice"))
			_ = w.end()
		})
	}
}

func usesOnlyItsOwnWork(l *lender) {
	b, sibling := l.borrow("", as("alice")), l.borrow("", as("alice"))
	defer b.finish("return")
	defer sibling.finish("return")
	owners := l.open("/v1/actors/math/repeat", "0", as("alice"))
	owners.nextEvent()
	others := []string{owners.id, sibling.leaf().id, path.Base(l.detach("repeat", "0", as("alice"))), path.Base(sibling.detach("repeat", "0", sibling.auth))}
	for _, id := range append(others, b.stream.id, others[3][28:]) {
		for _, request := range []string{
			"DELETE /v1/contexts/ID", "POST /v1/contexts/ID/messages", "GET /v1/runs/ID", "GET /v1/runs/ID/events", "POST /v1/runs/ID/messages", "DELETE /v1/runs/ID",
		} {
			b.expect(404, "this job has no open call", strings.Replace(request, "ID", id, 1), "", b.auth)
		}
	}
	inBatch := "X-Tandem-Batch: " + identity.New().String()
	for _, headers := range [][]string{
		{"X-Tandem-Queue: true", inBatch},
		{"Prefer: respond-async", inBatch},
		{"X-Tandem-Queue: true", inBatch, "X-Tandem-Repeats: " + others[2]},
	} {
		b.expect(403, "cannot put runs into a batch", "POST /v1/actors/math/double", "1", append(headers, b.auth)...)
	}

	b.expect(403, "cannot put runs into a group", "POST /v1/actors/math/double", "1", b.auth, "X-Tandem-Group: deploy")

	s, run := b.leaf(), b.detach("repeat", "0", b.auth, "X-Tandem-Priority: 1")
	b.expect(200, `"sent":1`, "POST /v1/contexts/"+s.id+"/messages", "1", b.auth)
	b.expect(200, `"canceller":"alice@near"`, "DELETE /v1/contexts/"+s.id, "", b.auth)
	b.expect(200, `"sent":1`, "POST "+run+"/messages?end=true", "7", b.auth)
	b.expect(200, `"value":7`, "GET "+run+"/events", "", b.auth)
	b.expect(200, `"result":1`, "GET /v1/runs/"+run[len(run)-8:]+"?wait=1m", "", b.auth)
	for _, id := range others {
		l.expect(200, "", "DELETE /v1/contexts/"+id, "", as("alice"))
	}
	for range len(others) + 2 {
		_ = l.end()
	}
}

func TestForJobs_listensWhileAProcessNeedsIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	l := w.serveLender(pool.Config{Workers: 1})
	reload := func(calls ...string) {
		l.cfg.Calls = calls
		if _, err := l.pool.Reload(testkit.Soon(t), l.cfg, nil); err != nil {
			t.Fatal(err)
		}
	}
	hasNone := func() {
		b := l.borrow("")
		b.finish("return")
		if b.url != "" || b.auth != "Authorization: Bearer " {
			t.Errorf("without calls, a job gets %q and %q", b.url, b.auth)
		}
	}
	hasNone()
	for range 2 {
		reload("math")
		b := l.borrow("")
		reload()
		hasNone()
		w.client.CloseIdleConnections()
		b.expect(200, "4", "POST /v1/actors/math/double", "2", b.auth)
		b.finish("return")
		closed := make(chan struct{}, 1) // A dial proves nothing, because another test may have taken the port.
		go func() {
			l.forJobs.wg.Wait()
			closed <- struct{}{}
		}()
		testkit.Receive(t, "the end of the listener for jobs", closed)
	}
}

func TestNoWait_refusesWorkWithoutAFreeWorker(t *testing.T) {
	t.Parallel()
	const noWait = "X-Tandem-Wait: false"
	for name, cfg := range map[string]pool.Config{
		"plain":     {Workers: 1},
		"fair":      {Workers: 1, Fair: true},
		"per owner": {Concurrency: 2, PerOwner: pool.PerOwner{Workers: 1}},
		"no queue":  {Workers: 1, Queue: -1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, Config{})
			cfg.Calls = []string{"lender"}
			l := w.serveLender(cfg)
			for range 20 { // The pool then prefetches jobs.
				w.expect(200, "1", "POST /v1/actors/lender/echo", "1")
			}
			b := l.borrow("")
			for _, w := range []*world{b.world, w} {
				if p := w.problem(w.do("POST", "/v1/actors/lender/echo", "1", b.auth, noWait)); p.Status != 429 || p.Code != codeBusy || p.Begun == nil || *p.Begun {
					t.Errorf("got %+v, want a refusal with the code busy", p)
				}
			}
			w.expect(200, "4", "POST /v1/actors/math/double", "2", noWait)
			w.expect(400, "leave out one", "POST /v1/actors/math/double", "2", noWait, "X-Tandem-Queue: true")
			b.finish("return")
			testkit.Eventually(t, "a free worker takes the work", func() bool {
				resp, _ := w.do("POST", "/v1/actors/lender/echo", "1", noWait)
				return resp.StatusCode == 200
			})
		})
	}
}

// A pool holds a worker for a job that it has invited, but only for a while.
func TestNoWait_takesBackWorkWhoseWorkerIsGone(t *testing.T) {
	slow(t)
	w := newWorld(t, Config{})
	l := w.serveLender(pool.Config{Workers: 1})
	j, err := new(job.Table).Begin(testkit.Soon(t), w.far, job.Request{By: "alice"})
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	work := job.Work{Actor: "lender", Spec: job.Spec{Endpoint: "echo", Arg: []byte("1")}, NoWait: true}
	var rival *borrowed
	work.Prepare = func(ctx context.Context, _ job.Attempt) (context.Context, func(), error) {
		if rival == nil {
			rival = l.borrow("")
		}
		return ctx, func() {}, nil
	}
	if end := j.Run(j.Context(), &work); end.Code != job.CodeBusy || end.MayHaveBegun || rival == nil {
		t.Fatalf("got %+v, want a refusal with the code busy after an attempt", end)
	}
	rival.finish("return")
}
