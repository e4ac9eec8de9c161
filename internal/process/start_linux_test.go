package process

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"
)

// G-25: a start that is canceled at any moment has left nothing when it returns.
func TestTree_G25_canceledStartLeavesNothing(t *testing.T) {
	g := newGroup(t)
	canceled := 0
	for i := range 40 {
		w, err := newWitness()
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(deadline(t), time.Duration(i)*200*time.Microsecond)
		tree, err := g.StartTree(ctx, Command{Path: "sleep", Args: []string{"1000"}, Files: []*os.File{w.theirs}})
		cancel()
		if err == nil { // It was faster.
			tree.Stop(deadline(t), nil)
		} else {
			canceled++
		}
		if !w.alone() {
			t.Errorf("start %d, %v: something is left", i, err)
		}
		_ = w.ours.Close()
	}
	if canceled == 0 {
		t.Error("no start was canceled")
	}
}

// A program that is stopped while it starts does not count as having ended by itself.
func TestTree_endedAsItStarts(t *testing.T) {
	slow := Ladder{Kill: 20 * time.Second} // A busy machine may take long to start it.
	for range 50 {
		g := NewGroup()
		var tree *Tree
		var starting sync.WaitGroup
		starting.Go(func() {
			tree, _ = g.StartTree(deadline(t), Command{Path: "sleep", Args: []string{"1000"}, Ladder: slow})
		})
		for begun := false; !begun; {
			g.mu.Lock()
			begun = len(g.trees) > 0
			g.mu.Unlock()
		}
		if err := g.Close(canceled()); err != nil {
			t.Error(err)
		}
		starting.Wait()
		if tree == nil || tree.Exit().Rung != Killed {
			t.Errorf("it was not killed, but %+v", tree)
		}
	}
}
