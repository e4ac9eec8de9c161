package manager

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/journal"
)

// summary describes o by its state, its canceller and all that decides about a retry.
func (o *outcome) summary() string {
	r := &o.end.Run
	switch {
	case o.event == workRefused:
		return "refused"
	case o.event == mismatched:
		return "mismatched"
	case o.isSnooze():
		return "snoozed for " + o.retryIn.String()
	}
	text := strings.TrimSpace(r.State + " " + r.Canceller.Name)
	for _, part := range []struct {
		isSet bool
		text  string
	}{
		{r.Drained, "drained"},
		{r.Replaced, "replaced"},
		{strings.Contains(r.Reason+o.end.Stack, "its work was done"), "done"},
		{o.noRetry, "final"},
		{o.retryIn > 0, "again in " + o.retryIn.String()},
	} {
		if part.isSet {
			text += ", " + part.text
		}
	}
	return text
}

// These are the ends that depend on a race, or on the release of the actor's node. TestEnds of e2e has the usual ones.
func TestOutcome_R19_followsFromTheFacts(t *testing.T) {
	t.Parallel()
	named := func(name string) identity.ActorID {
		id := identity.New()
		return identity.ActorID{Name: name, UUID: id, Node: identity.NodeID{Name: name, UUID: id}}
	}
	node, host := named("node"), named("host")
	run := journal.Run{ID: identity.New(), Actor: identity.ActorID{Name: "shop", UUID: identity.New(), Node: host.Node}}
	var (
		byOmar   error = &cluster.Canceled{Canceller: named("omar")}
		byNode   error = &cluster.Canceled{Canceller: node}
		byHost   error = &cluster.Canceled{Canceller: host}
		expiry   error = &cluster.Canceled{Canceller: identity.ActorID{Name: "run", UUID: run.ID}, Cause: context.DeadlineExceeded}
		own      error = &cluster.RemoteError{Source: run.Actor, Message: "disk on fire"}
		snooze   error = &cluster.RemoteError{Source: run.Actor, Type: attempt.SnoozedType}
		lost     error = &cluster.LinkLost{Peer: host.Node}
		timeout  error = timeoutError(time.Second)
		busy           = fmt.Errorf("full: %w", cluster.ErrBusy)
		argument       = &cluster.BadMessage{What: "argument"}
	)
	sent := func(err error, f attempt.Facts) answer { return answer{Facts: f, err: err, sent: err} }
	crossed := func(stop, err error, f attempt.Facts) answer {
		return answer{Facts: f, err: errors.Join(stop, err), sent: err}
	}
	failed, done := attempt.Facts{HasFailed: true}, attempt.Facts{IsDone: true}
	later := attempt.Facts{RetryIn: time.Minute}
	mismatch := sent(own, attempt.Facts{IsMismatch: true, NoRetry: true})
	for name, c := range map[string]struct {
		facts
		want string
	}{
		"result before a cancel":   {facts{stop: byOmar, isCanceled: true}, "ok, final"},
		"status before a drain":    {facts{answer: answer{end: runs.End{Exit: &job.Exit{Status: 1}}}, stop: byNode, isNodeStop: true}, "error"},
		"error before a cancel":    {facts{answer: crossed(byOmar, own, failed), stop: byOmar, isCanceled: true}, "error, final"},
		"error before the timeout": {facts{answer: crossed(timeout, own, failed), stop: timeout}, "error"},
		"final error before a drain": {
			facts{answer: crossed(byNode, own, attempt.Facts{HasFailed: true, NoRetry: true}), stop: byNode, isNodeStop: true}, "error, final",
		},

		"cancel at 0.6.0":  {facts{answer: crossed(byOmar, own, attempt.Facts{}), stop: byOmar, isCanceled: true, isReplaced: true}, "canceled omar, replaced, final"},
		"drain at 0.6.0":   {facts{answer: crossed(byNode, own, attempt.Facts{}), stop: byNode, isNodeStop: true}, "canceled node, drained"},
		"a wish at 0.6.0":  {facts{answer: answer{Facts: later, err: busy, looksRefused: true}}, "error, again in 1m0s"},
		"cancel and drain": {facts{answer: sent(byNode, attempt.Facts{}), stop: byNode, isNodeStop: true, isCanceled: true}, "canceled node, final"},

		"cancel at the actor, then the timeout": {facts{answer: crossed(timeout, own, attempt.Facts{Stop: byOmar, IsLate: true}), stop: timeout}, "canceled omar"},
		"cancel by the actor's program":         {facts{answer: sent(own, attempt.Facts{Stop: byHost})}, "canceled host"},
		"close of the actor's node":             {facts{answer: sent(own, attempt.Facts{Stop: byHost, IsClosing: true})}, "canceled host, drained"},
		"stop, then the cancel of a step":       {facts{answer: sent(fmt.Errorf("step 2: %w", byOmar), attempt.Facts{Stop: byHost, IsClosing: true})}, "canceled host, drained"},
		"cancel of the handler's own ctx":       {facts{answer: sent(&cluster.Canceled{Canceller: run.Actor}, failed)}, "error"},
		"answer to a drain":                     {facts{answer: sent(&cluster.Canceled{Canceller: host, Cause: cluster.ErrMoved}, failed)}, "canceled host, drained"},
		"end of an entity":                      {facts{answer: sent(byHost, attempt.Facts{}), isForEntity: true}, "canceled host, drained"},

		"late result":              {facts{answer: answer{Facts: attempt.Facts{IsLate: true}, hasResult: true}}, "deadline"},
		"late final error":         {facts{answer: sent(own, attempt.Facts{IsLate: true, NoRetry: true})}, "deadline, final"},
		"late wish for a retry":    {facts{answer: sent(own, attempt.Facts{IsLate: true, RetryIn: time.Minute})}, "deadline"},
		"the actor's own deadline": {facts{answer: answer{err: expiry, sent: expiry, isOverdue: true}}, "deadline"},
		"kill at the lease":        {facts{answer: answer{err: own, sent: own, expired: new(leaseError)}}, "lost"},
		"kill after a cancel":      {facts{answer: answer{err: own, expired: timeout}, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"loss after a cancel": {
			facts{answer: crossed(byOmar, lost, attempt.Facts{}), stop: byOmar, isCanceled: true, canceledBy: &queue.Cancel{By: named("omar")}}, "lost omar, final",
		},
		"outlasts its node": {facts{answer: answer{err: errAbandoned}, stop: byNode, isNodeStop: true}, "lost, final"},

		"done, then a drain":  {facts{answer: sent(byNode, done), stop: byNode, isNodeStop: true}, "error, done, final"},
		"done, then a loss":   {facts{answer: sent(lost, done)}, "error, done, final"},
		"done, then a cancel": {facts{answer: sent(byOmar, done), stop: byOmar, isCanceled: true}, "canceled omar, done, final"},
		"result is no JSON":   {facts{answer: answer{err: errors.New("no JSON"), hasResult: true}}, "error, done, final"},

		"refusal":              {facts{answer: refused(busy)}, "refused"},
		"refusal and cancel":   {facts{answer: refused(busy), stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"refusal and timeout":  {facts{answer: refused(busy), stop: timeout}, "error"},
		"refused argument":     {facts{answer: refused(argument)}, "error, final"},
		"mismatch":             {facts{answer: mismatch, mayMove: true}, "mismatched"},
		"mismatch that counts": {facts{answer: mismatch}, "error, final"},
		"mismatch and cancel":  {facts{answer: mismatch, mayMove: true, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"error after input":    {facts{answer: sent(own, failed), mayRetry: true, hadInput: true}, "error, final"},

		"snooze":             {facts{answer: sent(snooze, later), isQueued: true}, "snoozed for 1m0s"},
		"snooze and exit 0":  {facts{answer: sent(snooze, attempt.Facts{RetryIn: time.Minute, IsDone: true}), isQueued: true}, "snoozed for 1m0s"},
		"snooze and drain":   {facts{answer: crossed(byNode, snooze, later), isQueued: true, stop: byNode, isNodeStop: true}, "snoozed for 1m0s"},
		"snooze and cancel":  {facts{answer: crossed(byOmar, snooze, later), isQueued: true, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"snooze and timeout": {facts{answer: crossed(timeout, snooze, later), isQueued: true, stop: timeout}, "deadline"},
		"snooze after input": {facts{answer: sent(snooze, later), isQueued: true, hadInput: true}, "error, final, again in 1m0s"},
		"snooze of a start":  {facts{answer: sent(snooze, later)}, "error, final, again in 1m0s"},
	} {
		c.run, c.node = run, node
		if o := decideOutcome(&c.facts); o.summary() != c.want {
			t.Errorf("%s: got %q, want %q", name, o.summary(), c.want)
		}
	}
}

func TestOutcome_R19_cancelOfFinishedWorkKeepsItsReason(t *testing.T) {
	t.Parallel()
	stop := &cluster.Canceled{Canceller: identity.ActorID{Name: "omar", UUID: identity.New()}, Cause: errors.New("pressed Stop")}
	f := facts{answer: answer{Facts: attempt.Facts{IsDone: true}, err: stop, sent: stop}, stop: stop, isCanceled: true}
	if end := decideOutcome(&f).end; end.Run.Reason != "pressed Stop" || !strings.Contains(end.Stack, "its work was done") {
		t.Errorf("the reason is %q, and the detail %q", end.Run.Reason, end.Stack)
	}
}

func TestRecordedEnd_hasBothEndsOfALongFailure(t *testing.T) {
	t.Parallel()
	for _, filler := range []string{"x", "é", "<"} { // JSON needs six bytes for the last.
		long := "first" + strings.Repeat(filler, 60<<10) + "last"
		end := decideOutcome(&facts{answer: answer{err: &cluster.RemoteError{Type: "KeyError", Message: long, Stack: long}}}).end
		d := runs.DetailsOf(&end)
		record := journal.RunRecord{Details: d.Encode()}
		end = runs.RecordedEnd(journal.Run{State: journal.RunFailed, Reason: "its start"}, &record)
		f := end.Failure()
		if f.Type != "KeyError" || len(record.Details) > 96<<10 {
			t.Errorf("%s: the type is %q, and the details have %d bytes", filler, f.Type, len(record.Details))
		}
		for _, text := range []string{f.Message, f.Stack} {
			if !strings.Contains(text, "first") || !strings.HasSuffix(text, filler+"last") {
				t.Errorf("%s: a text of %d bytes lacks an end", filler, len(text))
			}
		}
	}
}
