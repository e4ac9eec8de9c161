package clustertest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/worker"
)

// Backup is a nightly job.
const Backup = cluster.Func[cluster.None, cluster.None]("backup")

// backUpAtNight tests its schedule and its retries. In your own test file, name it TestBackup.
func backUpAtNight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Virtual time begins at midnight, UTC. Until there is a cluster, any wait is free.
		time.Sleep(3*time.Hour - 10*time.Second)
		node := clustertest.New(t, clustertest.Options{Queue: true}).Node("server")

		done := make(chan time.Time, 1)
		backup := Backup.Serve(func(ctx context.Context, none cluster.None) (cluster.None, error) {
			if worker.JobOf(ctx).Attempt <= 3 {
				return none, errors.New("the disk is busy")
			}
			done <- time.Now()
			return none, nil
		})
		nightly := cluster.Schedule{Cron: "0 3 * * *"}
		if _, err := node.Spawn(t.Context(), "disk", backup.WithRetries(3).WithSchedule(nightly)); err != nil {
			t.Fatal(err)
		}
		select {
		case at := <-done:
			if at.UTC().Hour() != 3 {
				t.Errorf("the backup was made at %v", at)
			}
		case <-time.After(time.Hour):
			t.Error("there is no backup")
		}
	})
}

// This example tests a nightly job with three retries. It needs a [testing.T], so copy it into a test to run it.
func Example_queue() {
	var t *testing.T // In a real test, this is the test's t.
	backUpAtNight(t)
}
