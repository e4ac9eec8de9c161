package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestAfter_outlastsARestartOfTheHistory(t *testing.T) {
	t.Parallel()
	files := storage.Config{Dir: t.TempDir()}
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.cluster.startHistory(files)
		f.add("a")
		run := f.submit(jobSpec(1))
		time.Sleep(time.Minute)

		f.cluster.stopHistory()
		if _, err := f.readAfter(run); !errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, runs.ErrDropped) {
			f.Errorf("if the history stays away, a step gets %v, want to learn that no registrar answers", err)
		}

		read := make(chan error, 1)
		go func() {
			_, err := f.readAfter(run)
			read <- err
		}()
		time.Sleep(5 * time.Second)
		f.cluster.startHistory(files)
		if err := <-read; err != nil {
			f.Errorf("if the history comes back, a step gets %v, want the result", err)
		}
	})
}

func TestRecord_isNotMissingWhileTheHistoryIsAway(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.listed(f.submit(jobSpec(1)))
		f.cluster.stopHistory()
		if record, err := f.Record(f.as("alice"), run); !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("got %+v, %v; want to learn that no registrar answers", record, err)
		}
	})
}
