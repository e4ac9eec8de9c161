package stacks

import (
	"os"
	"strings"
	"sync"
	"testing"
)

func wait(up *sync.WaitGroup, release <-chan struct{}) {
	up.Done()
	<-release
}

// J-22: each of those who wait at the same point is found by its label, and not
// what it has started.
func TestFind_J22_findsTheMarked(t *testing.T) {
	var up, over sync.WaitGroup
	release := make(chan struct{})
	marks := []Label{NewLabel(), NewLabel()}
	for _, m := range marks {
		up.Add(2)
		over.Go(func() {
			m.Set()
			over.Go(func() { wait(&up, release) })
			labeled(&up, release)
		})
	}
	up.Wait()
	stacks, err := Find("stacks.labeled")
	if err != nil || len(stacks) != 2 {
		t.Fatalf("%d stacks, %v; want 2", len(stacks), err)
	}
	for _, m := range marks {
		if !strings.Contains(stacks[m], "stacks.wait") {
			t.Errorf("label %d is at %q", m, stacks[m])
		}
	}
	path, err := Write()
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(path)
	if text, err := os.ReadFile(path); err != nil || strings.Count(string(text), "stacks.wait(") != 4 {
		t.Errorf("%v, the file has not all stacks:\n%s", err, text)
	}
	close(release)
	over.Wait()
}

//go:noinline
func labeled(up *sync.WaitGroup, release <-chan struct{}) { wait(up, release) }
