//go:build unix

package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
	"github.com/tandem-actors/tandem/telemetry"
)

// With one worker on each node, two running runs are on two nodes. Each job writes its name to a file with its run's id.
const cancelPools = `pools:
  countdown:
    command: [sh, -c, 'echo "$TANDEM_JOB_ID@$TANDEM_JOB_NODE" >"$0$TANDEM_JOB_CALLER_ID"; echo 1; exec sleep 1000', %q]
    protocol: lines
    workers: 1
  failing: {command: [sh, -c, 'exit 1'], protocol: lines}
`

const cancelTools = `tools:
  countdown: {description: Counts.}
  failing: {description: Replaces., detach: true, group: deploy, replace: true}
`

// The kinds of cancel.
const (
	ofCall      = "call"
	ofWaiting   = "waiting run"
	ofRunning   = "running run"
	ofRetry     = "run before a retry"
	ofSelection = "several runs"
	ofBatch     = "batch"
	ofTree      = "tree"
	ofChain     = "chain"
	ofOwner     = "owner"
	ofReplaced  = "replaced runs"
)

// Each kind of cancel, at each entrance that has it, is one trace below the client's span, and names its canceller.
func TestLongCancelTraces_everyKindAndEntrance(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	sink, err := otlpsink.Start()
	succeed(t, err)
	t.Cleanup(func() { _ = sink.Close() })
	o := newRunCluster(t, sink.Env()...)
	o.write("pools.yaml", fmt.Sprintf(cancelPools, o.path("job-")))
	o.write("tools.yaml", cancelTools)
	o.openGate("tools")
	o.worker("a")
	o.worker("b")
	var done []*tracedCancel
	for _, e := range cancelEntrances(o, sink) {
		for _, kind := range []string{ofCall, ofWaiting, ofRunning, ofRetry, ofSelection, ofBatch, ofTree, ofChain, ofOwner, ofReplaced} {
			if slices.Contains(e.lacks, kind) {
				continue
			}
			isOK := t.Run(e.name+"/"+kind, func(t *testing.T) {
				if e.missing != nil {
					t.Skip("needs a program: ", e.missing)
				}
				c := newTracedCancel(t, o, kind, e.who)
				c.startWork()
				e.cancel(c)
				for _, id := range c.runs {
					c.awaitRun(id, func(r journal.Run) bool { return r.State == journal.RunCanceled })
				}
				done = append(done, c)
			})
			if !isOK {
				return // Its work may still hold the workers.
			}
		}
	}
	done = append(done, cancelByNotification(newTracedCancel(t, o, ofCall, "alice/agent")))
	var problems error
	_, _ = sink.WaitFor(soon(t), func(spans []otlpsink.Span) bool { // problems says more than the error.
		problems = nil
		for _, c := range done {
			if err := c.verify(spans); err != nil {
				problems = errors.Join(problems, fmt.Errorf("%s: %w", c.Name(), err))
			}
		}
		return problems == nil
	})
	succeed(t, problems)
}

// A tracedCancel is one cell of the table. Its work belongs to alice.
type tracedCancel struct {
	runCluster
	kind, who, reason string
	span              telemetry.Carrier // Of the client.
	id, pool          string            // What the client names: a call, a run, a batch or a group.
	runs              []string          // Those that the cancel must reach.
}

func newTracedCancel(t *testing.T, o *runCluster, kind, who string) *tracedCancel {
	id := identity.New()
	c := &tracedCancel{runCluster: *o, kind: kind, who: who, reason: "why-" + id.String(), id: id.String(), pool: "countdown"}
	c.T, c.span = t, telemetry.Carrier{23: 7, 24: 1}
	copy(c.span[:], id[:])
	return c
}

func (c *tracedCancel) traceparent() string {
	return fmt.Sprintf("00-%x-%x-01", c.span[:16], c.span[16:24])
}

func (c *tracedCancel) startWork() {
	const later = "X-Tandem-Delay: 1h"
	threeRuns := func(headers ...string) {
		c.running(headers...)
		c.running(headers...)
		c.queue(append(headers, later)...)
	}
	switch c.kind {
	case ofCall:
		c.id = c.count().id
	case ofWaiting:
		c.id = c.queue(later)
	case ofRunning:
		c.id = c.running().ID.String()
	case ofRetry:
		c.pool = "failing"
		c.id = c.queue("X-Tandem-Retries: 1", "X-Tandem-Retry-Delay: 10m")
		c.awaitRun(c.id, func(r journal.Run) bool { return r.State == journal.RunQueued && r.Attempt == 2 })
	case ofSelection, ofOwner:
		threeRuns()
	case ofBatch:
		threeRuns("X-Tandem-Batch: " + c.id)
	case ofTree:
		c.id = c.running().ID.String()
		parent := "X-Tandem-Parent: " + c.jobOf(c.id)
		c.running(parent)
		c.queue(parent, later)
	case ofChain:
		c.id = c.queue("X-Tandem-After: " + c.running().ID.String() + "," + c.running().ID.String())
		c.queue("X-Tandem-After: "+c.id, "X-Tandem-After-Any: true")
	case ofReplaced:
		c.id = "deploy"
		c.running("X-Tandem-Group: " + c.id)
		c.queue("X-Tandem-Group: " + c.id)
	}
}

func (c *tracedCancel) queue(headers ...string) string {
	id := identity.New().String()
	c.ask("alice", "POST", "/v1/actors/"+c.pool+"/run", append(headers, "X-Tandem-Queue: true", "Prefer: respond-async", "X-Tandem-Run: "+id)...)
	c.runs = append(c.runs, id)
	return id
}

func (c *tracedCancel) running(headers ...string) journal.Run {
	return c.awaitRun(c.queue(headers...), func(r journal.Run) bool { return r.State == journal.RunRunning })
}

// jobOf returns the job of a running run, as JOB_ID@NODE. Its id is not that of the run.
func (c *tracedCancel) jobOf(runID string) (job string) {
	askUntil(c.T, "the job of run "+runID, func() (isWhole bool) {
		line, _ := os.ReadFile(c.path("job-" + runID)) // It may not exist yet.
		job, isWhole = strings.CutSuffix(string(line), "\n")
		return isWhole
	})
	return job
}

func (c *tracedCancel) awaitRun(id string, is func(journal.Run) bool) (r journal.Run) {
	c.Helper()
	askUntil(c.T, "the next state of run "+id, func() bool {
		c.check(json.NewDecoder(c.ask("alice", "GET", "/v1/runs/"+id).Body).Decode(&r))
		return is(r)
	})
	return r
}

// verify returns what is wrong or missing in the spans of c.
func (c *tracedCancel) verify(all []otlpsink.Span) error {
	client := c.span.SpanContext()
	parents := make(map[string]string)
	var request otlpsink.Span
	for _, s := range all {
		if s.TraceID == client.TraceID().String() {
			parents[s.SpanID] = s.ParentID
			if s.Name == telemetry.SpanCancelRequest {
				request = s
			}
		}
	}
	isBelow := func(span, ancestor string) bool {
		for span != "" && span != ancestor {
			span = parents[span]
		}
		return span != ""
	}
	attr := func(s otlpsink.Span, key string) string { return fmt.Sprint(s.Attributes["tandem."+key]) }
	origin, id := attr(request, "cancel.origin"), attr(request, "cancel.id")
	if name, _, _ := strings.Cut(origin, "@"); name != c.who || !isBelow(request.SpanID, client.SpanID().String()) {
		return fmt.Errorf("the request is by %s and below %q, want one by %s below the client", origin, request.ParentID, c.who)
	}
	var reached []string
	for _, s := range all {
		isPart := isBelow(s.SpanID, request.SpanID)
		hasReason := strings.HasPrefix(s.Name, "cancel ") && strings.Contains(attr(s, "cancel.reason"), attr(request, "cancel.reason"))
		if !isPart && !hasReason {
			continue
		}
		if !isPart || attr(s, "cancel.origin") != origin || attr(s, "cancel.id") != id {
			return fmt.Errorf("%s in the trace %s has %v, want it below the cancel %s by %s", s.Name, s.TraceID, s.Attributes, id, origin)
		}
		reached = append(reached, s.Name, attr(s, "run.id"), attr(s, "actor.id"), attr(s, "peer.id"))
	}
	for _, want := range append([]string{telemetry.SpanCancelApply}, c.runs...) {
		if !slices.Contains(reached, want) {
			return fmt.Errorf("no span has %s", want)
		}
	}
	return nil
}
