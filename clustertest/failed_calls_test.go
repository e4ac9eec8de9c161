package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// These endpoints end as their argument says.
const (
	pay      = cluster.Func[string, int]("pay")
	paySlice = cluster.Func[string, []string]("pay") // It expects another result.
	payTask  = cluster.Task[string, int, int, int, int]("stream")
)

func payAs(ctx context.Context, how string) (int, error) {
	switch how {
	case "fail":
		return 0, errors.New("declined")
	case "panic":
		panic("broken")
	case "busy":
		return 0, cluster.ErrBusy
	case "hang":
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return 1, nil
}

func spawnBank(ctx context.Context, n *cluster.Node, name string) *cluster.Portal {
	return must.Get(n.Spawn(ctx, name, pay.Serve(payAs), payTask.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], how string) (int, error) {
		if err := c.Started(ctx, 0); err != nil {
			return 0, err
		}
		return payAs(ctx, how)
	})))
}

// A payment is one way to call a bank.
type payment func(ctx context.Context, p *cluster.Portal) error

func payByCall(how string) payment {
	return func(ctx context.Context, p *cluster.Portal) error {
		_, err := pay.Call(ctx, p, how)
		return err
	}
}

func payByTask(how string, own error) payment {
	return func(ctx context.Context, p *cluster.Portal) error {
		_, err := payTask.Open(ctx, p, how, func(context.Context, *cluster.Parent[int, int, int], int) error { return own })
		return err
	}
}

func payBySend(ctx context.Context, p *cluster.Portal) (err error) {
	for _, how := range []string{"ok", "ok", "fail", "ok", "ok", "ok"} {
		err = errors.Join(err, pay.Send(ctx, p, how))
	}
	return err
}

func payAndCancel(ctx context.Context, p *cluster.Portal) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	time.AfterFunc(time.Second, func() { cancel(errors.New("no longer needed")) })
	return payByCall("hang")(ctx, p)
}

// A paymentCase has the failed call that the history must get, if any, and what the actor's node must count.
type paymentCase struct {
	name          string
	do            payment
	state, reason string
	calls, failed uint64
}

func paymentCases(from *cluster.Node) []paymentCase {
	among := func(search func(context.Context, string, func(*cluster.Portal) error) error, how string) payment {
		return func(ctx context.Context, p *cluster.Portal) error {
			return search(ctx, p.ID().Name, func(p *cluster.Portal) error { return payByCall(how)(ctx, p) })
		}
	}
	byName := func(do payment) payment {
		return func(ctx context.Context, p *cluster.Portal) error { return do(ctx, from.Named(p.ID().Name)) }
	}
	return []paymentCase{
		{"success", payByCall("ok"), "", "", 1, 0},
		{"error", payByCall("fail"), "error", "declined", 1, 1},
		{"panic", payByCall("panic"), "error", "broken", 1, 1},
		{"deadline", payByCall("hang"), "deadline", "deadline", 1, 1},
		{"cancel", payAndCancel, "", "", 1, 0},
		{"refusal", payByCall("busy"), "error", cluster.ErrBusy.Error(), 0, 0},
		{"task", payByTask("fail", nil), "error", "declined", 1, 1},
		{"opener", payByTask("hang", errors.New("its own fault")), "", "", 1, 0},
		{"send", payBySend, "error", "declined", 6, 1},
		{"named-send", byName(payBySend), "error", "declined", 6, 1},
		{"named", byName(payByCall("fail")), "error", "declined", 1, 1},
		{"named-refusal", byName(payByCall("busy")), "error", cluster.ErrBusy.Error(), 0, 0},
		{"try", among(from.Try, "fail"), "error", "declined", 1, 1},
		{"try-refusal", among(from.Try, "busy"), "error", cluster.ErrBusy.Error(), 0, 0},
		{"spread", among(from.Spread, "fail"), "error", "declined", 1, 1},
		{"spread-refusal", among(from.Spread, "busy"), "error", cluster.ErrBusy.Error(), 0, 0},
		{"result", func(ctx context.Context, p *cluster.Portal) error {
			_, err := paySlice.Call(ctx, p, "ok")
			return err
		}, "error", "result", 1, 0},
		{"retried", func(ctx context.Context, p *cluster.Portal) error {
			spawnBank(ctx, from, p.ID().Name)
			time.Sleep(time.Second)
			return from.Try(ctx, p.ID().Name, func(found *cluster.Portal) error {
				if found.ID() != p.ID() {
					return payByCall("busy")(ctx, found)
				}
				return payByCall("ok")(ctx, found)
			})
		}, "", "", 1, 0},
	}
}

// storedCalls returns the failed calls in the history, by the names of their actors.
func storedCalls(ctx context.Context, n *cluster.Node) map[string][]journal.Run {
	time.Sleep(5 * time.Second)
	byActor := make(map[string][]journal.Run)
	for _, r := range must.Get(n.Internal(door.Key{}).Journal().FindRuns(ctx, journal.RunQuery{Calls: true, Limit: 100})).Runs {
		if r.Call {
			byActor[r.Actor.Name] = append(byActor[r.Actor.Name], r)
		}
	}
	return byActor
}

func TestFailedCalls_areRecordedOnceAndCounted(t *testing.T) {
	t.Parallel()
	clustertest.WithCollector(t, func(t *testing.T, c *clustertest.Cluster, collector *journal.Collector) {
		at := c.Node("local")
		for _, from := range []*cluster.Node{at, c.Node("remote")} {
			caller := from.ID().Name
			for _, test := range paymentCases(from) {
				name := caller + "-" + test.name
				ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
				err := test.do(ctx, from.Portal(spawnBank(t.Context(), at, name).ID()))
				stop()
				got := storedCalls(t.Context(), from)[name]
				isWanted := func(r journal.Run) bool {
					return r.State == test.state && r.By == "go:"+caller && strings.Contains(r.Reason, test.reason)
				}
				if want := min(len(test.state), 1); len(got) != want || want == 1 && !isWanted(got[0]) {
					t.Errorf("%s returns %v, and the history has %+v, want %q with %q", name, err, got, test.state, test.reason)
				}
				counted := calls.Row{Caller: caller}
				if rows := must.Get(collector.AskCallers(t.Context(), at.ID().UUID, name)).Rows; len(rows) > 0 {
					counted = rows[0]
				}
				if counted.Caller != caller || counted.Calls != test.calls || counted.Failed != test.failed {
					t.Errorf("%s counts as %+v, want %d calls and %d failures", name, counted, test.calls, test.failed)
				}
			}
		}
		time.Sleep(time.Minute) // Close would return the failed messages.
	})
}

func TestFailedCalls_includeLostAndMissingActorsButNoRunsOrServices(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		from, doomed := c.Node("shop"), c.Node("doomed")
		queued := must.Get(from.Spawn(ctx, "queued", pay.Serve(payAs).WithLimit(1)))
		_, ofRun := must.Get(pay.Queue(ctx, queued, "fail", cluster.RunOptions{})).Wait(ctx)
		brief, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		errs := []error{
			ofRun,
			payByCall("ok")(ctx, from.Internal(door.Key{}).Service(doomed.ID().Node, "service")),
			payByCall("ok")(brief, from.Named("nobody")),
			payByCall("ok")(brief, from.Named("too-late")),
		}
		bank := from.Portal(spawnBank(ctx, doomed, "bank").ID())
		lost := make(chan error)
		go func() { lost <- payByCall("hang")(ctx, bank) }()
		time.Sleep(time.Second)
		c.Kill(doomed)
		if errs = append(errs, <-lost); slices.Contains(errs, nil) {
			t.Fatalf("not all calls have failed: %v", errs)
		}
		var got []string
		for name, all := range storedCalls(ctx, from) {
			got = append(got, fmt.Sprintf("%d %s@%s/%s %s", len(all), name, all[0].Actor.Node.Name, all[0].Endpoint, all[0].State))
		}
		slices.Sort(got)
		if want := []string{"1 bank@doomed/pay lost", "1 nobody@/pay deadline"}; !slices.Equal(got, want) {
			t.Errorf("the history has %q, want %q", got, want)
		}
	})
}

func TestFailedCalls_aFloodIsLimitedAndHidesNoPanic(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, n := t.Context(), c.Node("shop")
		bank := spawnBank(ctx, n, "bank")
		for range 1000 {
			_, _ = pay.Call(ctx, bank, "fail")
		}
		late := n.Internal(door.Key{}).As(ctx, "late", identity.New())
		_, _ = pay.Call(late, bank, "fail")
		_, _ = pay.Call(late, bank, "panic")
		time.Sleep(10 * time.Second)
		got := must.Get(n.Internal(door.Key{}).Journal().FindRuns(ctx, journal.RunQuery{Calls: true, By: "go:late", Limit: 9})).Runs
		if len(got) != 1 || !strings.Contains(got[0].Reason, "broken") {
			t.Errorf("after the flood, the history gets %+v, want only the panic", got)
		}
	})
}

func TestFailedCalls_haveNoArgumentsAndNoPrivateText(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		public, private := c.Node("public"), c.Start(cluster.Config{Name: "private", PrivateCalls: true})
		tests := map[string]struct{ from, at *cluster.Node }{
			"bank": {public, public}, "vault": {public, private}, "till": {private, public},
		}
		for name, test := range tests {
			from := test.from
			spawnBank(ctx, test.at, name)
			_, _ = pay.Call(ctx, from.Named(name), "panic")
			_ = pay.Send(ctx, from.Named(name), "panic") // Its record has only the name of the actor.
		}
		stored := storedCalls(ctx, public)
		for name, test := range tests {
			want := name == "bank"
			if len(stored[name]) != 2 {
				t.Errorf("%s has %+v, want two failed calls", name, stored[name])
			}
			for _, call := range stored[name] {
				record := must.Get(public.Internal(door.Key{}).Journal().FindRecord(ctx, queue.CallID(call.ID)))
				end := runs.RecordedEnd(call, &record)
				if strings.Contains(call.Reason, "broken") != want || strings.Contains(end.Stack, "payAs") != want {
					t.Errorf("%s has the reason %q and the stack %q, want details: %t", name, call.Reason, end.Stack, want)
				}
				if record.Args != nil || end.ErrorType == "" || end.Source != name+"@"+test.at.ID().Name {
					t.Errorf("%s has the arguments %q and the details %s", name, record.Args, record.Details)
				}
			}
		}
		time.Sleep(time.Minute) // Close would return the failed messages.
	})
}
