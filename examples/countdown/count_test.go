package main

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

func TestWatch_noticesPartition(t *testing.T) {
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		base, ann := c.Node("base"), c.Node("ann")
		if _, err := base.Spawn(t.Context(), "pad", Count.Serve(count)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Minute, func() { c.Partition(base) }) // The minute takes no real time.
		if _, err := watch(t.Context(), ann, 100); !errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("got %v, want a lost link", err)
		}
	})
}
