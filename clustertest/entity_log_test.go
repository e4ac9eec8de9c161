package clustertest_test

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// withLoggedCarts runs test with two hosts of the kind cart. log has what they and the registrar log from level info on.
func withLoggedCarts(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, hosts []*cluster.Node, log *testkit.Log)) {
	t.Parallel()
	var log testkit.Log
	logger := slog.New(slog.NewTextHandler(&log, nil))
	cart := cluster.Kind{Name: "cart", Allow: anyone, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{work.Serve(func(ctx context.Context, what string) (string, error) {
			switch what {
			case "end":
				cluster.EndAfterTurn(ctx)
			case "wait":
				<-ctx.Done()
			case "fail":
				return "", errors.New("out of stock")
			case "panic":
				panic("out of stock")
			}
			return "", ctx.Err()
		})}, nil
	}}
	options := clustertest.Options{Queue: true, Logger: logger, Config: cluster.Config{Kinds: []cluster.Kind{cart}, Logger: logger}}
	clustertest.Test(t, options, func(t *testing.T, c *clustertest.Cluster) {
		test(t, c, []*cluster.Node{c.Node("a"), c.Node("b")}, &log)
	})
}

func TestEntity_routineLifeLogsNothingAtInfo(t *testing.T) {
	withLoggedCarts(t, func(t *testing.T, _ *clustertest.Cluster, hosts []*cluster.Node, log *testkit.Log) {
		ctx := t.Context()
		must.Get(work.Queue(ctx, hosts[0].Entity("cart", "secret"), "", cluster.RunOptions{})) // A queue in memory warns once.
		pass(time.Second)
		before := len(log.String())
		for _, n := range hosts {
			cart := n.Entity("cart", "secret")
			succeeds(t, cart, "end")
			must.Get(must.Get(work.Queue(ctx, cart, "", cluster.RunOptions{Delay: time.Second})).Wait(ctx))
			waiting := must.Get(work.Queue(ctx, cart, "wait", cluster.RunOptions{}))
			pass(time.Second)
			if err := errors.Join(waiting.Cancel(ctx, nil), cart.Cancel(ctx, nil), work.Send(ctx, cart, "")); err != nil {
				t.Error(err)
			}
			pass(3 * time.Minute) // It ends as idle.
		}
		if lines := log.String()[before:]; lines != "" {
			t.Errorf("got %d lines, want none:\n%s", strings.Count(lines, "\n"), lines)
		}
		for _, n := range hosts {
			succeeds(t, n.Entity("cart", "secret"), "")
			drainsSoon(t, n)
		}
		if strings.Contains(log.String(), "secret") {
			t.Errorf("a drain has logged the key:\n%s", log)
		}
	})
}

func TestEntity_failuresAreLoggedAsWarnings(t *testing.T) {
	withLoggedCarts(t, func(t *testing.T, c *clustertest.Cluster, hosts []*cluster.Node, log *testkit.Log) {
		ctx, n := t.Context(), hosts[0]
		_, _ = work.Call(ctx, n.Entity("cart", "panics"), "panic")
		_, _ = must.Get(work.Queue(ctx, n.Entity("cart", "fails"), "fail", cluster.RunOptions{})).Wait(ctx)
		succeeds(t, n.Entity("cart", "cut"), "")
		for _, n := range hosts {
			c.Partition(n)
		}
		pass(time.Minute)
		c.Heal()
		for _, want := range []string{
			`WARN msg="entity failed" .*entity:cart:panics`, `WARN msg="run ended" .*entity:cart:fails`, `WARN msg="entity failed" .*entity:cart:cut.*lease`,
		} {
			if !regexp.MustCompile(want).MatchString(log.String()) {
				t.Errorf("no %s in:\n%s", want, log)
			}
		}
	})
}
