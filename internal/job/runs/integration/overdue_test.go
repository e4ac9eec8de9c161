package integration_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestCancel_ofAnOverdueRunSaysThatItIsNotStored(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		_, err := f.add("a").node.Spawn(f.Context(), "deaf", cluster.Func[int, int]("sleep").Serve(func(context.Context, int) (int, error) {
			time.Sleep(time.Minute)
			return 0, nil
		}))
		f.cluster.check(err)
		time.Sleep(time.Second)
		run, err := f.Starter().Queue(f.as("alice"), "deaf", job.Spec{Endpoint: "sleep", Arg: []byte("0"), Unattended: runs.Forever})
		f.cluster.check(err)
		time.Sleep(5 * time.Second)
		client := runs.Client{Node: f.withoutQueue()}
		defer client.Node.Close()
		_, err = client.Cancel(f.Context(), f.listed(run), "")
		if !errors.Is(err, cluster.ErrUnreachable) || runs.IsEnding(err) || !strings.Contains(err.Error(), "has not ended") {
			f.Errorf("the cancel returns %v, want to learn that the handler goes on, and that the queue lacks the cancel", err)
		}
		time.Sleep(time.Minute)
	})
}
