package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// enter returns what a reader of the lobby is shown. The reader waits until the test takes each text.
func enter(t *testing.T, node *cluster.Node) <-chan string {
	ctx, leave := context.WithCancel(t.Context())
	shown := make(chan string)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	t.Cleanup(leave)
	wg.Go(func() {
		listen(ctx, node, "lobby", func(text string) {
			select {
			case shown <- text:
			case <-ctx.Done():
			}
		})
	})
	expect(t, shown, "* welcome")
	return shown
}

func expect(t *testing.T, shown <-chan string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if got := testkit.Receive(t, "the next line", shown); got != want {
			t.Fatalf("got %.50q, want %.50q", got, want)
		}
	}
}

func say(t *testing.T, node *cluster.Node, name, text string) {
	t.Helper()
	if _, err := Say.Call(t.Context(), node.Entity("room", name), Line{User: "ann", Text: text}); err != nil {
		t.Fatal(err)
	}
}

func TestListen_outlastsTheNodesOfTheRoom(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		kinds := []cluster.Kind{room}
		web, first := c.Node("web"), c.Start(cluster.Config{Name: "first", Kinds: kinds})
		shown := enter(t, web)
		say(t, web, "*", "in another room")
		say(t, web, "lobby", "one")

		second := c.Start(cluster.Config{Name: "second", Kinds: kinds})
		if err := first.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		say(t, web, "lobby", "two")
		expect(t, shown, "ann: one", "ann: two")

		c.Kill(second)
		c.Start(cluster.Config{Name: "third", Kinds: kinds})
		<-time.After(15 * time.Second) // The lease of the room ends.
		say(t, web, "lobby", "three")
		expect(t, shown, "* you may have missed lines", "ann: three")
	})
}

func TestListen_countsWhatASlowReaderMisses(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Start(cluster.Config{Name: "web", Kinds: []cluster.Kind{room}})
		fast, slow := enter(t, node), enter(t, node)
		const lines = 300 // A topic keeps 64 MiB for a reader.
		text := func(i int) string { return fmt.Sprint(i, strings.Repeat("!", 256<<10)) }
		for i := range lines {
			say(t, node, "lobby", text(i))
			expect(t, fast, "ann: "+text(i))
			synctest.Wait() // The slow reader has taken the first line.
		}

		expect(t, slow, "ann: "+text(0))
		var missed int
		if _, err := fmt.Sscanf(<-slow, "* you have missed %d lines", &missed); err != nil {
			t.Fatal("the slow reader was not told of a gap:", err)
		}
		for i := 1 + missed; i < lines; i++ {
			expect(t, slow, "ann: "+text(i))
		}
	})
}
