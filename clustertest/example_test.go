package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

// Price is an endpoint of the shop.
const Price = cluster.Func[string, int]("price")

// ask calls the shop until it answers, for at most a minute.
func ask(ctx context.Context, node *cluster.Node, article string) (price int, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		var shop *cluster.Portal
		if shop, err = node.WaitFor(ctx, "shop"); err != nil {
			continue
		}
		if price, err = Price.Call(ctx, shop, article); err == nil {
			return price, nil
		}
	}
	return 0, fmt.Errorf("ask for %s: %w", article, err)
}

// askThroughPartition tests ask. In your own test file, name it TestAsk.
func askThroughPartition(t *testing.T) {
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		server := c.Node("server")
		client := c.Node("client")
		price := func(context.Context, string) (int, error) { return 42, nil }
		shop, err := server.Spawn(ctx, "shop", Price.Serve(price))
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()

		// The server is cut off for half a minute of virtual time.
		c.Partition(server)
		time.AfterFunc(30*time.Second, c.Heal)
		got, err := ask(ctx, client, "tea")
		if took := time.Since(start); got != 42 || err != nil || took < 30*time.Second {
			t.Errorf("ask() = %d, %v after %v, want 42 after 30s", got, err, took)
		}

		// The server is killed and not replaced.
		c.Kill(server)
		_, err = ask(ctx, client, "tea")
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("ask() = %v, want a missed deadline; %v is gone", err, shop)
		}
	})
}

// This example tests that a caller survives a partition. It needs a [testing.T], so copy it into a test to run it.
func Example() {
	var t *testing.T // In a real test, this is the test's t.
	askThroughPartition(t)
}
