//go:build unix

package e2e_test

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// A tracedCluster is a shellCluster that exports its spans.
type tracedCluster struct {
	shellCluster
	sink *otlpsink.Sink
}

func TestTraces_holdAttemptsChildrenAndCancels(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	succeed(t, err)
	t.Cleanup(func() { _ = sink.Close() })
	l := newLoneTandem(t, `pools: {sh: {command: [sh, -c], protocol: lines, workers: 4, calls: [sh]}}`).withHome()
	l.env = slices.Concat(l.env, sink.EnvOfAll(), []string{"PATH=" + l.dir + ":" + os.Getenv("PATH")})
	local := l.start("local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"))
	local.prints(1, `actor registered  sh$`)
	gateway := local.prints(1, `export (TANDEM_GATEWAY=\S+)`)[1]
	l.env = append(l.env, gateway)
	c := tracedCluster{shellCluster{l}, sink}
	c.testAttempts()
	c.testClientsTrace()
	c.testCancel()
	c.testCancelInTheQueue()
	for _, s := range sink.Spans() {
		if s.Attributes["tandem.task.outcome"] == "refused" {
			t.Errorf("ordinary work has the refused span %q", s.Name)
		}
	}
}

// span waits for a span that matches.
func (c tracedCluster) span(what string, matches func(otlpsink.Span) bool) otlpsink.Span {
	c.Helper()
	spans, err := c.sink.WaitFor(soon(c.T), func(all []otlpsink.Span) bool { return slices.ContainsFunc(all, matches) })
	if err != nil {
		c.Fatalf("no span of %s: %v", what, err)
	}
	return spans[slices.IndexFunc(spans, matches)]
}

func (c tracedCluster) attempt(run string, number int64) otlpsink.Span {
	c.Helper()
	return c.span("an attempt", func(s otlpsink.Span) bool {
		return s.Attributes["tandem.run.id"] == run && s.Attributes["tandem.run.attempt"] == number
	})
}

// child waits for a child of parent whose name has that prefix.
func (c tracedCluster) child(parent otlpsink.Span, prefix string) otlpsink.Span {
	c.Helper()
	return c.span(prefix+" below "+parent.Name, func(s otlpsink.Span) bool {
		return s.TraceID == parent.TraceID && s.ParentID == parent.SpanID && strings.HasPrefix(s.Name, prefix)
	})
}

// job waits for the span of the job that runs below parent.
func (c tracedCluster) job(parent otlpsink.Span) otlpsink.Span {
	c.Helper()
	return c.child(c.child(parent, "sh/"), "run sh/")
}

// testAttempts queues a run whose second attempt queues another.
func (c tracedCluster) testAttempts() {
	id := c.queue(`[ "$TANDEM_ATTEMPT" = 2 ] && td exec -d --queue sh -- true 2>/dev/null`, "--retries=1", "--retry-delay=10ms")
	c.expect(0, ``, "wait", id)
	first, second := c.attempt(id, 1), c.attempt(id, 2)
	if second.TraceID != first.TraceID {
		c.Errorf("the attempts are in the traces %s and %s, want one", first.TraceID, second.TraceID)
	}
	if len(first.Links) > 0 || len(second.Links) != 1 || second.Links[0].SpanID != first.SpanID {
		c.Errorf("the attempts have the links %v and %v, want only one to %s", first.Links, second.Links, first.SpanID)
	}
	// Until the pool has declared itself, a node queues the run. Its span is then the parent of attempts and waits.
	parent := cmp.Or(second.ParentID, second.SpanID)
	wait := c.span("the second wait", func(s otlpsink.Span) bool {
		return s.Name == "wait sh/run" && s.ParentID == parent && !s.End.Before(second.Start)
	})
	if wait.Start.Before(c.job(first).Start) {
		c.Errorf("the second attempt waits from %v to %v, want from the end of the first to its own begin", wait.Start, wait.End)
	}
	c.job(c.child(c.job(second), "attempt sh/"))
}

// testClientsTrace queues a run in a trace of its own. Its second attempt makes a call, which prints what it has got.
func (c tracedCluster) testClientsTrace() {
	client := otlpsink.Span{TraceID: "4bf92f3577b34da6a3ce929d0e0e4736", SpanID: "00f067aa0ba902b7"}
	plain := c.env
	c.env = append(slices.Clip(plain), "TRACEPARENT=00-"+client.TraceID+"-"+client.SpanID+"-03", "TRACESTATE=a=1,b=2")
	id := c.queue(`[ "$TANDEM_ATTEMPT" = 2 ] && td exec sh -- 'echo $TRACEPARENT $TRACESTATE'`, "--retries=1", "--retry-delay=10ms")
	c.env = plain
	c.await(client.TraceID+`-\w{16}-03 a=1,b=2`, "logs", id)
	c.child(client, "wait sh/")
	_, err := c.sink.WaitForRecords(soon(c.T), func(all []otlpsink.Record) bool {
		var attempts []any
		for _, r := range all {
			if r.Message == "run ended" && r.TraceID == client.TraceID {
				attempts = append(attempts, r.Attributes["attempt"])
			}
		}
		return slices.Contains(attempts, any(int64(1))) && slices.Contains(attempts, any(int64(2)))
	})
	succeed(c.T, err)
}

// testCancel cancels a run that waits for a call.
func (c tracedCluster) testCancel() {
	id := c.queue(`td exec sh -- 'echo begun; sleep 1000'`)
	c.await(`begun`, "logs", id)
	c.expect(0, ``, "cancel", id, "--as", "bob", "--reason", "wrong input")
	outer := c.job(c.attempt(id, 1))
	for _, s := range []otlpsink.Span{outer, c.job(outer)} {
		if origin, _ := s.Attributes["tandem.cancel.origin"].(string); !strings.Contains(origin, "bob") {
			c.Errorf("a canceled job has the attributes %v, want bob as the origin", s.Attributes)
		}
	}
}

func (c tracedCluster) testCancelInTheQueue() {
	id := c.queue("true", "--delay=1h")
	c.expect(0, ``, "cancel", id, "--as", "vera")
	c.span("the waiting run", func(s otlpsink.Span) bool {
		origin, _ := s.Attributes["tandem.cancel.origin"].(string)
		return s.Name == "cancel apply" && s.Attributes["tandem.run.id"] == id && strings.Contains(origin, "vera")
	})
}

func TestLongTraces_tellAServerFromAMachine(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	sink, err := otlpsink.Start()
	succeed(t, err)
	t.Cleanup(func() { _ = sink.Close() })
	a := newLoneTandem(t, "").withHome()
	b := a.withHome()
	a.env, b.env = append(a.env, sink.Env()...), append(b.env, sink.Env()...)
	server := a.start(append([]string{"server"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	b.start(append(join, "--pool=echo=echo")...).prints(1, `"joined the cluster"`)
	alice := a.withHome()
	alice.expect(0, ``, strings.Fields(a.expect(0, `^td login `, "token", "login", "alice"))[1:]...)
	alice.await(`^hello\n$`, "exec", "echo", "--", "hello")
	for service, prefix := range map[string]string{"tandem-server": "echo/", "tandem-machine": "run echo/"} {
		_, err := sink.WaitFor(soon(t), func(all []otlpsink.Span) bool {
			return slices.ContainsFunc(all, func(s otlpsink.Span) bool { return s.Service == service && strings.HasPrefix(s.Name, prefix) })
		})
		succeed(t, err)
	}
}
