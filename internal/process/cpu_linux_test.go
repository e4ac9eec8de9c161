package process

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// burn is a command that ends when its process has used burnt of processor time.
const (
	burn  = `sh -c 'while read -r l </proc/$$/stat; set -- $l; [ $((${14} + ${15})) -lt 20 ]; do :; done'`
	burnt = 20 * clockTick
)

func awaitCPU(t *testing.T, tree *Tree, want time.Duration) {
	t.Helper()
	testkit.Retry(t, func() error {
		if got, err := tree.CPU(); err != nil || got < want || got >= want+burnt {
			return fmt.Errorf("the processor time is %v, %v; want about %v", got, err, want)
		}
		return nil
	})
}

func TestTree_CPU_countsEndedChildrenAndOrphansOnce(t *testing.T) {
	s := newShell(t)
	s.run(t, burn+"; echo 1")
	awaitCPU(t, s.Tree, burnt)
	orphan := s.run(t, "("+burn+" & echo $!)")
	testkit.Eventually(t, "the end of the orphan", func() bool { return collected(orphan) })
	awaitCPU(t, s.Tree, 2*burnt)
	s.Stop(canceled(), nil)
	if got, err := s.CPU(); err == nil {
		t.Errorf("after the end: %v, want an error", got)
	}
}

func TestTree_CPU_leavesOutEarlierTreesOfItsShim(t *testing.T) {
	withShimIdleTime(t, time.Hour)
	g := newGroup(t)
	first, _ := runPiped(t, g, burn, Command{})
	tree, _ := startPiped(t, g, "read line", Command{})
	if tree.cmd != first.cmd {
		t.Fatal("the trees have different shims")
	}
	awaitCPU(t, tree, 0)
}

func BenchmarkTree_CPU(b *testing.B) {
	g := NewGroup()
	defer g.Close(canceled())
	tree, err := g.StartTree(b.Context(), Command{Path: "sleep", Args: []string{"1000"}})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := tree.CPU(); err != nil {
			b.Fatal(err)
		}
	}
}
