package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

func TestTwin_outlastsItsNodes(t *testing.T) {
	t.Chdir(t.TempDir()) // This forbids t.Parallel.
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		kinds := []cluster.Kind{twinKind}
		first := c.Start(cluster.Config{Name: "first", Kinds: kinds})
		twin := c.Node("web").Entity("twin", "../attic *")
		expect := func(reports int, isSilent, isDue bool) {
			t.Helper()
			got, err := Get.Call(ctx, twin, cluster.None{})
			check(t, err)
			if got.Reports != reports || got.IsSilent != isSilent || got.Due["calibrate"] != isDue {
				t.Fatalf("got %+v; want %d reports, silent: %t, due: %t", got, reports, isSilent, isDue)
			}
		}

		for i := range 2 { // Each report resets the timer.
			check(t, Report.Send(ctx, twin, 21.5))
			<-time.After(40 * time.Second)
			expect(i+1, false, false)
		}
		<-time.After(30 * time.Second)
		expect(2, true, false)

		reminder, err := Remind.Queue(ctx, twin, "calibrate", cluster.RunOptions{Delay: 30 * time.Second})
		check(t, err)
		second := c.Start(cluster.Config{Name: "second", Kinds: kinds})
		check(t, Report.Send(ctx, twin, 22))
		expect(3, false, false)
		check(t, first.Drain(ctx))
		expect(3, false, false)

		held, _ := filepath.Glob("twin-*")
		c.Kill(second)
		c.Start(cluster.Config{Name: "third", Kinds: kinds})
		_, err = reminder.Wait(ctx)
		check(t, err)
		expect(3, false, true)
		if len(held) != 1 || save(held[0], State{}) == nil {
			t.Errorf("the killed twin had %q; want one directory, in which it can no longer save", held)
		}
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
