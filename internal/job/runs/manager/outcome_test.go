package manager

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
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
		beside   error = &cluster.Canceled{Canceller: run.Actor, Cause: errors.New("a panic"), Wave: identity.New(), Indirect: true}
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
	closedBy := func(by identity.ActorID) answer {
		return sent(own, attempt.Facts{Stop: &cluster.Canceled{Canceller: by}, IsClosing: true})
	}
	abandoned := func(f attempt.Facts) answer { return answer{Facts: f, err: errAbandoned} }
	unreturned := func(f attempt.Facts) answer {
		return answer{Facts: f, err: &cluster.TooSlow{Actor: run.Actor}, isUnreturned: true}
	}
	busyHandler := func(f attempt.Facts) answer { return answer{Facts: f, err: busy, looksRefused: true} }
	for name, c := range map[string]struct {
		facts
		want string
	}{
		"result":                  {facts{answer: answer{hasResult: true}}, "ok"},
		"status 0":                {facts{answer: answer{end: runs.End{Exit: new(job.Exit)}}}, "ok"},
		"status after a cancel":   {facts{answer: answer{end: runs.End{Exit: &job.Exit{Status: 143}}, err: byOmar}}, "canceled omar"},
		"error with a retry left": {facts{answer: sent(own, failed), mayRetry: true}, "error"},
		"bad request":             {facts{answer: sent(&cluster.RemoteError{Source: run.Actor, Type: worker.CodeBadRequest}, failed)}, "error, final"},
		"forbidden request":       {facts{answer: refused(&cluster.RemoteError{Source: run.Actor, Type: job.TypeNotAllowed})}, "error, final"},

		"bad argument of the handler's call": {facts{answer: sent(argument, failed)}, "error"},
		"deadline of the handler's call":     {facts{answer: answer{err: context.DeadlineExceeded}}, "error"},
		"refusal of the handler's call":      {facts{answer: busyHandler(failed)}, "error"},
		"the same as a final error":          {facts{answer: busyHandler(attempt.Facts{NoRetry: true})}, "error, final"},
		"the same after a cancel":            {facts{answer: busyHandler(attempt.Facts{Stop: byOmar})}, "canceled omar"},
		"the same after the timeout":         {facts{answer: busyHandler(attempt.Facts{IsLate: true})}, "deadline"},

		"wish before the timeout":       {facts{answer: sent(own, attempt.Facts{HasFailed: true, IsLate: true, RetryIn: time.Minute})}, "error, again in 1m0s"},
		"wish after a cancel":           {facts{answer: sent(own, attempt.Facts{Stop: byOmar, RetryIn: time.Minute})}, "canceled omar"},
		"error that arrives late":       {facts{answer: answer{err: own, sent: own, isOverdue: true}}, "error"},
		"cancel, then that of a ctx":    {facts{answer: sent(&cluster.Canceled{Canceller: run.Actor}, attempt.Facts{Stop: byOmar})}, "canceled omar"},
		"timeout, then a canceled step": {facts{answer: sent(&cluster.RemoteError{Members: []error{byOmar}}, attempt.Facts{Stop: expiry}), stop: timeout}, "deadline"},
		"handler ignores the timeout":   {facts{answer: answer{err: &cluster.TooSlow{Actor: run.Actor}}, stop: timeout}, "deadline"},

		"cancel by a node that stays":       {facts{answer: sent(byNode, attempt.Facts{}), stop: byNode}, "canceled node"},
		"cancel at the actor, then a drain": {facts{answer: sent(own, attempt.Facts{Stop: byOmar}), stop: byNode, isNodeStop: true}, "canceled omar"},
		"drain of a third node":             {facts{answer: sent(&cluster.Canceled{Canceller: named("third"), Cause: cluster.ErrMoved}, failed), repeatsLoss: true}, "lost"},
		"user of a closing node":            {facts{answer: closedBy(identity.ActorID{Name: "omar", UUID: host.UUID})}, "canceled omar"},
		"namesake of a closing node":        {facts{answer: closedBy(named("host"))}, "canceled host"},
		"timeout and end of an entity":      {facts{answer: sent(byHost, attempt.Facts{}), isForEntity: true, stop: timeout}, "canceled host"},

		"result before a cancel":   {facts{stop: byOmar, isCanceled: true}, "ok, final"},
		"status before a drain":    {facts{answer: answer{end: runs.End{Exit: &job.Exit{Status: 1}}}, stop: byNode, isNodeStop: true}, "error"},
		"error before a cancel":    {facts{answer: crossed(byOmar, own, failed), stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"error before the timeout": {facts{answer: crossed(timeout, own, failed), stop: timeout}, "error"},
		"final error before a drain": {
			facts{answer: crossed(byNode, own, attempt.Facts{HasFailed: true, NoRetry: true}), stop: byNode, isNodeStop: true}, "error, final",
		},

		"cancel without facts": {facts{answer: crossed(byOmar, own, attempt.Facts{}), stop: byOmar, isCanceled: true, isReplaced: true}, "canceled omar, replaced, final"},
		"drain without facts":  {facts{answer: crossed(byNode, own, attempt.Facts{}), stop: byNode, isNodeStop: true}, "canceled node, drained"},
		"only a wish":          {facts{answer: answer{Facts: later, err: busy, looksRefused: true}}, "error, again in 1m0s"},
		"cancel and drain":     {facts{answer: sent(byNode, attempt.Facts{}), stop: byNode, isNodeStop: true, isCanceled: true}, "canceled node, final"},

		"cancel at the actor, then the timeout": {facts{answer: crossed(timeout, own, attempt.Facts{Stop: byOmar, IsLate: true}), stop: timeout}, "canceled omar"},
		"cancel by the actor's program":         {facts{answer: sent(own, attempt.Facts{Stop: byHost})}, "canceled host"},
		"close of the actor's node":             {facts{answer: sent(own, attempt.Facts{Stop: byHost, IsClosing: true})}, "canceled host, drained"},
		"stop, then the cancel of a step":       {facts{answer: sent(fmt.Errorf("step 2: %w", byOmar), attempt.Facts{Stop: byHost, IsClosing: true})}, "canceled host, drained"},
		"cancel of the handler's own ctx":       {facts{answer: sent(&cluster.Canceled{Canceller: run.Actor}, failed)}, "error"},
		"answer to a drain":                     {facts{answer: sent(&cluster.Canceled{Canceller: host, Cause: cluster.ErrMoved}, failed)}, "canceled host, drained"},
		"end of an entity":                      {facts{answer: sent(&cluster.Canceled{Canceller: host, Indirect: true}, attempt.Facts{}), isForEntity: true}, "canceled host, drained"},
		"cancel by the entity's program":        {facts{answer: sent(byHost, attempt.Facts{}), isForEntity: true}, "canceled host"},

		"failure of its actor":      {facts{answer: sent(own, attempt.Facts{Stop: beside}), repeatsLoss: true}, "lost"},
		"the same without a repeat": {facts{answer: sent(own, attempt.Facts{Stop: beside})}, "error"},
		"the same and a cancel":     {facts{answer: sent(own, attempt.Facts{Stop: beside}), repeatsLoss: true, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"its caller has left":       {facts{answer: sent(beside, attempt.Facts{}), stop: beside, repeatsLoss: true}, "canceled shop"},
		"lost callee of a worker":   {facts{answer: sent(own, attempt.Facts{HasFailed: true, IsInterrupted: true}), repeatsLoss: true}, "lost"},
		"the same with a wish":      {facts{answer: sent(own, attempt.Facts{HasFailed: true, IsInterrupted: true, NoRetry: true}), repeatsLoss: true}, "error, final"},
		"timeout, then a cancel":    {facts{answer: sent(own, attempt.Facts{}), stop: timeout, isCanceled: true, canceledBy: &queue.Cancel{By: named("omar")}}, "deadline omar, final"},
		"result before a drain":     {facts{answer: answer{Facts: done, err: byNode, sent: byNode, lateResult: []byte("1")}, stop: byNode, isNodeStop: true}, "ok"},
		"handler outlasts its node": {facts{answer: answer{err: errAbandoned}, stop: byNode, isNodeStop: true, isLocalHandler: true}, "lost, again in 20s"},

		"neighbor ends its worker":      {facts{answer: sent(own, attempt.Facts{IsInterrupted: true}), repeatsLoss: true}, "lost"},
		"handler outlasts its manager":  {facts{answer: abandoned(attempt.Facts{}), stop: byNode, isNodeStop: true, isLeasedHandler: true, run: journal.Run{LostAfter: time.Minute}}, "lost, again in 1m10s"},
		"overdue timeout, then a drain": {facts{answer: abandoned(attempt.Facts{Stop: expiry}), stop: timeout, isLocalHandler: true}, "lost, final, again in 20s"},
		"the same with a retry":         {facts{answer: abandoned(attempt.Facts{Stop: expiry}), stop: timeout, isLocalHandler: true, retriesTimeout: true}, "lost, again in 20s"},
		"overdue timeout, then a loss":  {facts{answer: unreturned(attempt.Facts{Stop: expiry}), stop: timeout}, "lost, final, again in 20s"},
		"overdue cancel, then a loss":   {facts{answer: unreturned(attempt.Facts{Stop: byOmar})}, "lost omar, final, again in 20s"},
		"the same by its program":       {facts{answer: unreturned(attempt.Facts{Stop: byHost})}, "lost host, final, again in 20s"},
		"overdue close, then a loss":    {facts{answer: unreturned(attempt.Facts{Stop: byHost, IsClosing: true})}, "lost, again in 20s"},
		"overdue lease, then a loss":    {facts{answer: unreturned(attempt.Facts{Stop: byHost}), stop: new(leaseError)}, "lost, again in 20s"},
		"overdue failure, then a loss":  {facts{answer: unreturned(attempt.Facts{Stop: beside})}, "lost, again in 20s"},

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

		"refusal":               {facts{answer: refused(busy)}, "refused"},
		"refusal and cancel":    {facts{answer: refused(busy), stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"refusal and timeout":   {facts{answer: refused(busy), stop: timeout}, "error"},
		"refused argument":      {facts{answer: refused(argument)}, "error, final"},
		"refusal that may move": {facts{answer: refused(busy), mayMove: true}, "refused"},
		"mismatch":              {facts{answer: mismatch, mayMove: true}, "mismatched"},
		"mismatch that counts":  {facts{answer: mismatch}, "error, final"},
		"mismatch and cancel":   {facts{answer: mismatch, mayMove: true, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"error after input":     {facts{answer: sent(own, failed), mayRetry: true, hadInput: true}, "error, final"},

		"snooze":             {facts{answer: sent(snooze, later), isQueued: true}, "snoozed for 1m0s"},
		"snooze and exit 0":  {facts{answer: sent(snooze, attempt.Facts{RetryIn: time.Minute, IsDone: true}), isQueued: true}, "snoozed for 1m0s"},
		"snooze and drain":   {facts{answer: crossed(byNode, snooze, later), isQueued: true, stop: byNode, isNodeStop: true}, "snoozed for 1m0s"},
		"snooze and cancel":  {facts{answer: crossed(byOmar, snooze, later), isQueued: true, stop: byOmar, isCanceled: true}, "canceled omar, final"},
		"snooze and timeout": {facts{answer: crossed(timeout, snooze, later), isQueued: true, stop: timeout}, "deadline"},
		"snooze after input": {facts{answer: sent(snooze, later), isQueued: true, hadInput: true}, "error, final, again in 1m0s"},
		"snooze of a start":  {facts{answer: sent(snooze, later)}, "error, final, again in 1m0s"},

		"snooze, drain and cancel":     {facts{answer: crossed(byNode, snooze, later), isQueued: true, stop: byNode, isNodeStop: true, isCanceled: true}, "canceled node, final"},
		"snooze after the lease":       {facts{answer: answer{Facts: later, err: snooze, sent: snooze, expired: new(leaseError)}, isQueued: true}, "lost"},
		"snooze without a delay":       {facts{answer: sent(snooze, failed), isQueued: true}, "error"},
		"snooze of a start and exit 0": {facts{answer: sent(snooze, attempt.Facts{RetryIn: time.Minute, IsDone: true})}, "error, final, again in 1m0s"},
		"snooze once too often":        {facts{answer: sent(snooze, later), isQueued: true, run: journal.Run{Attempt: queue.MaxAttempts}}, "error, final, again in 1m0s"},
	} {
		c.run.ID, c.run.Actor = run.ID, run.Actor
		c.node = node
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

func TestOutcome_marksAResultOfBytesUnlessItIsPacked(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]bool{tagged.FormatPlain: true, tagged.FormatGo: true, tagged.FormatTags: false} {
		f := facts{answer: answer{hasResult: true, isBytes: true}, run: journal.Run{Format: format}}
		if got := decideOutcome(&f).end.Run.ResultIsBytes; got != want {
			t.Errorf("with the format %s, the result counts as bytes: %t", format, got)
		}
	}
}

func TestOutcome_R19_saysWhatTheWorkHasMadeOfItsEnd(t *testing.T) {
	t.Parallel()
	shop, bank := identity.ActorID{Name: "shop", UUID: identity.New()}, identity.ActorID{Name: "bank", UUID: identity.New()}
	endOf := func(a answer, stop error) runs.End {
		return decideOutcome(&facts{answer: a, run: journal.Run{Actor: shop}, stop: stop}).end
	}
	own := &cluster.RemoteError{Source: shop, Type: "KeyError", Message: "no price"}
	timeout := timeoutError(time.Second)

	if exit := endOf(answer{end: runs.End{Exit: &job.Exit{Status: 3}}}, nil).Run.Exit; exit == nil || *exit != 3 {
		t.Errorf("the run has the exit status %v, want 3", exit)
	}
	if end := endOf(answer{Facts: attempt.Facts{IsDone: true}, err: own, sent: own}, nil); end.ErrorType != own.Type || end.Source != shop.String() {
		t.Errorf("a failure after the work lacks its type or its source: %+v", end)
	}
	if end := endOf(answer{err: own, sent: own}, timeout); end.Stack != "KeyError: no price" || end.Run.Reason != timeout.Error() {
		t.Errorf("an error after the timeout has the reason %q, and the detail %q", end.Run.Reason, end.Stack)
	}
	for slow, want := range map[identity.ActorID]bool{shop: true, bank: false} {
		if reason := endOf(answer{err: &cluster.TooSlow{Actor: slow}}, timeout).Run.Reason; strings.Contains(reason, "abandoned") != want {
			t.Errorf("after %v was abandoned, the reason is %q", slow, reason)
		}
	}
	badRequestOf := func(source identity.ActorID) error {
		return must.Get(fault.Unmarshal(fault.Marshal(worker.BadRequest(errors.New("no such size")), source)))
	}
	for name, c := range map[string]struct {
		answer
		want bool
	}{
		"mismatch":                   {answer{Facts: attempt.Facts{IsMismatch: true}, err: own}, true},
		"bad request":                {answer{err: badRequestOf(shop)}, true},
		"bad request of the handler": {answer{err: badRequestOf(bank)}, false},
	} {
		if got := endOf(c.answer, nil).IsRejected; got != c.want {
			t.Errorf("a %s counts as a rejection: %t", name, got)
		}
	}
}

// Input is not stored, and a value shows that a handler has worked.
func TestOutcome_R19_movesOnlyARunThatShowsNoWork(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.manager.mu.Lock()
		defer w.manager.mu.Unlock()
		for name, change := range map[string]func(*run){
			"nothing":           func(*run) {},
			"input":             func(r *run) { r.hadInput.Store(true) },
			"a value":           func(r *run) { r.output.last++ },
			"an old dispatcher": func(r *run) { r.assignment.mayMismatch = false },
		} {
			r := &run{ctx: w.Context(), output: new(output), assignment: &assignment{mayMismatch: true}}
			change(r)
			o := w.manager.outcomeOf(r, answer{Facts: attempt.Facts{IsMismatch: true}, err: errors.New("other code")})
			if isMoved := o.event == mismatched; isMoved != (name == "nothing") {
				w.Errorf("with %s, the outcome is %q", name, o.summary())
			}
		}
	})
}

func TestOutcome_R19_takesOnlyTheStopOfTheNodeForADrain(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		m := w.manager
		earlier := m.canceledByNode(errors.New("another reason"))
		ctx, stop := context.WithCancelCause(w.Context())
		stop(earlier)
		m.CancelAll(errors.New("maintenance"))
		m.mu.Lock()
		defer m.mu.Unlock()
		if o := m.outcomeOf(&run{ctx: ctx}, answer{err: earlier}); o.summary() != "canceled far" {
			w.Errorf("the outcome is %q", o.summary())
		}
	})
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
