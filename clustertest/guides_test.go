package clustertest_test

// The Go code of the guides on retries, unique runs, trees, chains and schedules is from this file.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

// followGuide runs the code of a guide on a node with a queue. The code returns its first error, as a user's would.
func followGuide(t *testing.T, code func(ctx context.Context, t *testing.T, node *cluster.Node) error) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		defer stop()
		if err := code(ctx, t, c.Node("a")); err != nil {
			t.Error(err)
		}
	})
}

func wantRunResult[T comparable](ctx context.Context, t *testing.T, run *cluster.Run[T], want T) {
	t.Helper()
	if got, err := run.Wait(ctx); got != want || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func wantRunEnd[T any](ctx context.Context, t *testing.T, run *cluster.Run[T], state string, attempt int) {
	t.Helper()
	_, end := run.Wait(ctx)
	if info, err := run.Info(ctx); info.State != state || info.Attempt != attempt {
		t.Errorf("got %+v, %v after %v, want %s at attempt %d", info, err, end, state, attempt)
	}
}

func TestGuide_retries(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Mail = cluster.Func[int, cluster.None]("mail")
		errNoAddress, errRateLimit := errors.New("no address"), errors.New("too many mails")
		send := func(ctx context.Context, user int) error {
			if worker.JobOf(ctx).Attempt > 1 && user != 7 {
				return nil
			}
			return map[int]error{7: errors.New("down"), 8: errNoAddress, 9: errRateLimit}[user]
		}
		mail := func(ctx context.Context, user int) (cluster.None, error) {
			err := send(ctx, user)
			switch {
			case errors.Is(err, errNoAddress):
				err = worker.NoRetry(err)
			case errors.Is(err, errRateLimit):
				err = worker.Retry(err, time.Minute)
			}
			return cluster.None{}, err
		}
		shop, err := node.Spawn(ctx, "shop", Mail.Serve(mail).AtLeastOnce())
		if err != nil {
			return err
		}
		run, err := Mail.Queue(ctx, shop, 7, cluster.RunOptions{
			Retries: 3, RetryDelay: 5 * time.Second, Timeout: time.Minute,
		})
		if err != nil {
			return err
		}
		hopeless, limited := must.Get(Mail.Queue(ctx, shop, 8, cluster.RunOptions{})), must.Get(Mail.Queue(ctx, shop, 9, cluster.RunOptions{}))
		wantRunEnd(ctx, t, run, "error", 4)
		wantRunEnd(ctx, t, hopeless, "error", 1)
		wantRunEnd(ctx, t, limited, "ok", 2)
		return nil
	})
}

func TestGuide_snooze(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Fetch = cluster.Func[string, []byte]("fetch")
		isReady := func(ctx context.Context, _ string) bool { return worker.JobOf(ctx).Attempt > 1 }
		download := func(_ context.Context, export string) ([]byte, error) { return []byte(export), nil }
		fetch := func(ctx context.Context, export string) ([]byte, error) {
			if !isReady(ctx, export) {
				return nil, worker.Snooze(30 * time.Second)
			}
			return download(ctx, export)
		}
		shop := must.Get(node.Spawn(ctx, "shop", Fetch.Serve(fetch)))
		wantRunEnd(ctx, t, must.Get(Fetch.Queue(ctx, shop, "orders", cluster.RunOptions{})), "ok", 2)
		return nil
	})
}

func TestGuide_unique(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const SendInvoice = cluster.Func[int, int]("invoice")
		const Refresh, Reindex = cluster.Func[int, int]("refresh"), cluster.Func[int, int]("reindex")
		begun := make(chan struct{}, 10)
		work := func(ctx context.Context, n int) (int, error) {
			begun <- struct{}{}
			return n, sleep.For(ctx, time.Hour)
		}
		shop := must.Get(node.Spawn(ctx, "shop", SendInvoice.Serve(work), Refresh.Serve(work), Reindex.Serve(work)))
		order := struct {
			UUID   uuid.UUID
			Number int
		}{uuid.New(), 7}
		for name, way := range map[string]struct {
			queue func() (*cluster.Run[int], error)
			want  int
		}{
			"ID": {func() (*cluster.Run[int], error) {
				id := uuid.NewSHA1(order.UUID, []byte("invoice")) // Package github.com/google/uuid.
				run, err := SendInvoice.Queue(ctx, shop, order.Number, cluster.RunOptions{ID: id.String()})
				return run, err
			}, 1},
			"Unique": {func() (*cluster.Run[int], error) {
				run, err := Refresh.Queue(ctx, shop, 7, cluster.RunOptions{Unique: "feed-7"})
				return run, err
			}, 1},
			"UniqueWhile": {func() (*cluster.Run[int], error) {
				run, err := Reindex.Queue(ctx, shop, 7, cluster.RunOptions{Unique: "doc-7", UniqueWhile: "waiting"})
				return run, err
			}, 2},
		} {
			ids := []string{must.Get(way.queue()).ID()}
			<-begun
			ids = append(ids, must.Get(way.queue()).ID(), must.Get(way.queue()).ID())
			if len(slices.Compact(ids)) != way.want {
				t.Errorf("%s: got the runs %v, want %d", name, ids, way.want)
			}
		}
		return nil
	})
}

func TestGuide_childrenOfARetriedJob(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Ingest, OCR = cluster.Func[int, cluster.None]("ingest"), cluster.Func[int, int]("ocr")
		scans := node.Named("scans")
		ingest := func(ctx context.Context, pages int) (none cluster.None, _ error) {
			parent, err := uuid.Parse(worker.InfoOf(ctx).CallerID)
			if err != nil {
				return none, err
			}
			for page := 1; page <= pages; page++ {
				id := uuid.NewSHA1(parent, fmt.Append(nil, "page ", page))
				if _, err := OCR.Queue(ctx, scans, page, cluster.RunOptions{ID: id.String()}); err != nil {
					return none, err
				}
			}
			return none, nil
		}
		failOnce := func(ctx context.Context, pages int) (cluster.None, error) {
			none, err := ingest(ctx, pages)
			if worker.JobOf(ctx).Attempt == 1 {
				err = errors.New("the first attempt fails")
			}
			return none, err
		}
		ocr := func(_ context.Context, page int) (int, error) { return page, nil }
		must.Get(node.Spawn(ctx, "scans", Ingest.Serve(failOnce).AtLeastOnce(), OCR.Serve(ocr)))

		run, err := Ingest.Queue(ctx, scans, 20, cluster.RunOptions{})
		if err != nil {
			return err
		}
		if err := run.WaitTree(ctx); err != nil { // It is nil if all runs of the tree have succeeded.
			return err
		}
		runs, err := run.Tree(ctx) // The run of Ingest, and then its 20 children.
		if len(runs) != 21 || runs[0].Attempt != 2 {
			t.Errorf("got the tree %+v, want a second attempt and 20 children", runs)
		}
		return err
	})
}

func TestGuide_cancelOfATree(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Ingest = cluster.Func[int, string]("ingest")
		bed := spawnRest(ctx, node)
		scans := must.Get(node.Spawn(ctx, "scans", Ingest.Serve(func(ctx context.Context, seconds int) (string, error) {
			child, err := rest.Queue(ctx, bed, seconds, cluster.RunOptions{})
			return child.ID(), err
		})))
		run := must.Get(Ingest.Queue(ctx, scans, 3600, cluster.RunOptions{}))
		child := must.Get(rest.FindRun(ctx, bed, must.Get(run.Wait(ctx))))
		err := run.Cancel(ctx, errors.New("pressed Stop")) // It returns when all runs of the tree have ended.
		wantRunEnd(ctx, t, child, "canceled", 1)
		return err
	})
}

func TestGuide_chains(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Square, Total = cluster.Func[int, int]("square"), cluster.Func[cluster.None, int]("total")
		const Report = cluster.Func[cluster.None, cluster.None]("report")
		square := func(_ context.Context, n int) (int, error) {
			if n < 0 {
				return 0, errors.New("negative")
			}
			return n * n, nil
		}
		total := func(ctx context.Context, _ cluster.None) (sum int, _ error) {
			squares, err := worker.Results[int](ctx)
			for _, n := range squares {
				sum += n
			}
			return sum, err
		}
		var alerted atomic.Pointer[worker.AfterError]
		sendAlert := func(_ context.Context, err error) error {
			failure, _ := errors.AsType[*worker.AfterError](err)
			alerted.Store(failure)
			return nil
		}
		report := func(ctx context.Context, none cluster.None) (cluster.None, error) {
			if err := worker.AfterErr(ctx); err != nil {
				return none, sendAlert(ctx, err)
			}
			return none, nil
		}
		sums := must.Get(node.Spawn(ctx, "sums", Square.Serve(square), Total.Serve(total), Report.Serve(report)))

		var ids []string
		for n := range 4 {
			run, err := Square.Queue(ctx, sums, n, cluster.RunOptions{})
			if err != nil {
				return err
			}
			ids = append(ids, run.ID())
		}
		last, err := Total.Queue(ctx, sums, cluster.None{}, cluster.RunOptions{After: ids}) // Its result is 14.
		if err != nil {
			return err
		}
		wantRunResult(ctx, t, last, 14)

		failed := must.Get(Square.Queue(ctx, sums, -1, cluster.RunOptions{}))
		last = must.Get(Total.Queue(ctx, sums, cluster.None{}, cluster.RunOptions{After: []string{failed.ID()}}))
		handler, err := Report.Queue(ctx, sums, cluster.None{}, cluster.RunOptions{After: []string{last.ID()}, AfterAny: true})
		if err != nil {
			return err
		}
		wantRunEnd(ctx, t, handler, "ok", 1)
		if got := alerted.Load(); got == nil || got.ID != failed.ID() {
			t.Errorf("the handler got %v, want the error of the first step", got)
		}

		run := must.Get(Square.Queue(ctx, sums, 6, cluster.RunOptions{Delay: time.Hour}))
		handler = must.Get(Report.Queue(ctx, sums, cluster.None{}, cluster.RunOptions{After: []string{run.ID()}, AfterAny: true}))
		err = run.CancelChain(ctx, errors.New("pressed Stop"))
		wantRunEnd(ctx, t, handler, "canceled", 1)
		return err
	})
}

func TestGuide_schedules(t *testing.T) {
	followGuide(t, func(ctx context.Context, t *testing.T, node *cluster.Node) error {
		const Cleanup, Sync = cluster.Func[cluster.None, cluster.None]("cleanup"), cluster.Func[cluster.None, cluster.None]("sync")
		const Digest = cluster.Func[int, cluster.None]("digest")
		cleanup := func(_ context.Context, none cluster.None) (cluster.None, error) { return none, nil }
		syncAll := func(ctx context.Context, none cluster.None) (cluster.None, error) {
			return none, sleep.For(ctx, time.Hour)
		}
		ticks := make(chan time.Time, 100)
		sendDigest := func(_ context.Context, _ int, until time.Time) error {
			ticks <- until
			return nil
		}
		digest := func(ctx context.Context, user int) (cluster.None, error) {
			return cluster.None{}, sendDigest(ctx, user, worker.JobOf(ctx).Tick)
		}

		nightly := cluster.Schedule{Cron: "0 3 * * *", Timezone: "Europe/Berlin"}
		scans, err := node.Spawn(ctx, "scans", Cleanup.Serve(cleanup).WithSchedule(nightly))
		if err != nil {
			return err
		}
		hourly := cluster.Schedule{Cron: "@hourly", Options: cluster.RunOptions{Unique: "sync", ExpiresIn: 10 * time.Minute}}
		feeds, err := node.Spawn(ctx, "feeds", Sync.Serve(syncAll).WithSchedule(hourly))
		if err != nil {
			return err
		}
		run, err := Sync.Queue(ctx, feeds, cluster.None{}, cluster.RunOptions{Unique: "sync"}) // The button.
		if err != nil {
			return err
		}
		shop := must.Get(node.Spawn(ctx, "shop", Digest.Serve(digest)))
		if err := Digest.Schedule(ctx, shop, "soon", 8, cluster.Schedule{Cron: "*/10 * * * * *"}); err != nil {
			return err
		}
		if tick := <-ticks; tick.IsZero() || tick.Second()%10 != 0 {
			t.Errorf("got the tick %v", tick)
		}
		for len(must.Get(Cleanup.Schedules(ctx, scans))) == 0 || len(must.Get(Sync.Schedules(ctx, feeds))) == 0 {
			time.Sleep(time.Second)
		}
		must.Get(Cleanup.RunSchedule(ctx, scans, "scans/cleanup"))
		if got := must.Get(Sync.RunSchedule(ctx, feeds, "feeds/sync")); got.ID() != run.ID() {
			t.Errorf("the schedule has the run %s, want that of the button", got.ID())
		}

		mornings := cluster.Schedule{Cron: "0 9 * * mon-fri", Timezone: "Europe/Berlin"}
		if err := Digest.Schedule(ctx, shop, "digest-7", 7, mornings); err != nil {
			return err
		}
		return Digest.Unschedule(ctx, shop, "digest-7")
	})
}
