package gateway

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A middleJob is a job of alice on the far node. It goes on after a cancel, until the test ends it.
type middleJob struct {
	header  string // names it as the parent
	request string // the id of alice's request
	ctx     context.Context
	end     chan struct{}
}

// serveMiddle starts the actor middle, and returns a function that starts one of its jobs.
func (w *world) serveMiddle() func() middleJob {
	w.Helper()
	begun := w.serveMiddleJobs()
	return func() middleJob {
		w.open("/v1/actors/middle/job", "0", as("alice")).next()
		return begun()
	}
}

// serveMiddleJobs is serveMiddle for jobs that the test starts. The result waits for the next one.
func (w *world) serveMiddleJobs() func() middleJob {
	w.Helper()
	jobs, err := parent.Provide(w.far)
	if err != nil {
		w.Fatal(err)
	}
	begun := make(chan middleJob, 1)
	task := cluster.Task[int, int, int, int, int]("job")
	if _, err := w.far.Spawn(testkit.Soon(w), "middle", task.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
		id, end := c.State().Context, make(chan struct{})
		jobs.Add(ctx, id)
		defer jobs.Remove(id, nil)
		begun <- middleJob{headerParent + ": " + id.String() + "@far", c.Peer().UUID.String(), ctx, end}
		err := c.Started(ctx, 0)
		select {
		case <-end:
		case <-w.Context().Done():
		}
		return 0, errors.Join(err, ctx.Err())
	})); err != nil {
		w.Fatal(err)
	}
	return func() middleJob { return testkit.Receive(w, "the job", begun) }
}

func TestParent(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{Tokens: people(t)})
	begin := w.serveMiddle()
	cancel := func(m middleJob) {
		if _, err := w.near.CancelID(w.near.Internal(door.Key{}).As(t.Context(), "carol", identity.New()), m.request, errors.New("a private reason")); err != nil {
			t.Fatal(err)
		}
		testkit.Receive(t, "the cancel", m.ctx.Done())
	}
	leaf := func(m middleJob, who string) *clientStream {
		s := w.open("/v1/actors/math/repeat", "0", as(who), m.header)
		s.next()
		return s
	}
	inherits := func(t *testing.T, m middleJob) {
		t.Helper()
		got, _ := errors.AsType[*cluster.Canceled](w.end())
		want, _ := errors.AsType[*cluster.Canceled](context.Cause(m.ctx))
		if got == nil || got.Wave != want.Wave || !strings.HasPrefix(got.Error(), "canceled by carol@near: a private reason (via middle@far, ") {
			t.Errorf("the leaf ends with %v, and its parent with %v", got, want)
		}
	}

	t.Run("its cancel reaches the leaf", func(t *testing.T) {
		m := begin()
		s := leaf(m, "alice")
		cancel(m)
		inherits(t, m)
		if p := s.next().Problem; p.Canceller != "carol@near" || p.Reason != "a private reason" {
			t.Errorf("the client gets %+v", p)
		}
		x, err := journal.Explain(append(w.near.Internal(door.Key{}).Journal().Events(), w.far.Internal(door.Key{}).Journal().Events()...), s.id)
		if err != nil || x.Origin.Name != "carol" || len(x.Path) == 0 {
			t.Fatalf("explained as %+v, %v", x, err)
		}
		for _, step := range x.Path {
			if step.Actor.Name == "math" && step.Depth != 2 {
				t.Errorf("the leaf is not below the parent and the request: %+v", x.Path)
			}
		}
	})
	t.Run("another owner is not told why", func(t *testing.T) {
		m := begin()
		s := leaf(m, "bob")
		cancel(m)
		inherits(t, m)
		if p := s.next().Problem; p.Code != codeCanceled || p.Canceller != "" || strings.Contains(p.Detail+p.Reason+p.Stack, "private") {
			t.Errorf("bob gets %+v", p)
		}
		x, body := w.explained(s.id, "bob")
		w.lacks(body, "carol", "private", "middle")
		_, body = w.do("GET", pathExplain+x.Wave.String(), "", as("bob"))
		w.lacks(body, "carol", "private", "middle")
	})
	t.Run("nor is one who observes", func(t *testing.T) {
		m := begin()
		s := leaf(m, "dora")
		cancel(m)
		inherits(t, m)
		if p := s.next().Problem; strings.Contains(p.Detail+p.Reason+p.Stack, "private") {
			t.Errorf("dora gets %+v", p)
		}
		x, body := w.explained(s.id, "dora")
		w.lacks(body, "private")
		_, body = w.do("GET", pathExplain+x.Wave.String(), "", as("dora"))
		w.lacks(body, "private")
	})
	t.Run("cleanup runs until its client leaves", func(t *testing.T) {
		m := begin()
		cancel(m)
		w.expect(200, "4", "POST /v1/actors/math/double", "2", as("bob"), m.header)
		s := leaf(m, "bob")
		close(m.end)
		_ = s.resp.Body.Close()
		if err := w.end(); !strings.Contains(err.Error(), "a private reason") {
			t.Errorf("the leaf ends with %v", err)
		}
	})
	t.Run("the request cannot stop it", func(t *testing.T) {
		m := begin()
		w.expect(200, "", "DELETE /v1/contexts/"+leaf(m, "bob").id+"?reason=enough", "", as("bob"))
		if err := w.end(); !strings.Contains(err.Error(), "bob@near: enough") || m.ctx.Err() != nil {
			t.Errorf("the leaf ends with %v, and the parent with %v", err, m.ctx.Err())
		}
	})
	t.Run("its result cancels nothing", func(t *testing.T) {
		m := begin()
		s := leaf(m, "bob")
		close(m.end)
		testkit.Receive(t, "the end of the parent", m.ctx.Done())
		w.expect(200, "", "POST /v1/contexts/"+s.id+"/messages?end=true", "", as("bob"))
		if f := s.next(); f.Problem != nil || w.end() != nil {
			t.Errorf("the leaf ends with %+v", f.Problem)
		}
	})
	t.Run("unknown or wrong", func(t *testing.T) {
		w.expect(200, "4", "POST /v1/actors/math/double", "2", as("bob"), headerParent+": "+identity.New().String()+"@nowhere")
		w.expect(400, "whole id", "POST /v1/actors/math/double", "2", as("bob"), headerParent+": 12345678@far")
	})
}

func TestSeries_asksForTheLineageOnce(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{Tokens: people(t)})
	m := w.serveMiddle()()
	const inSeries = "Prefer: respond-async, series=x"
	w.open(pathContexts, "", as("alice"), m.header, inSeries).next()
	ancestor := func() identity.UUID {
		return w.state(202, "POST /v1/actors/math/double", "1", as("alice"), m.header, inSeries).Parent
	}
	first := ancestor()
	close(m.end) // Its node then forgets it.
	testkit.Receive(t, "the end of the job", m.ctx.Done())
	if second := ancestor(); first.String() != m.request || second != first {
		t.Errorf("the runs have the parents %v and %v, want %v", first, second, m.request)
	}
}
