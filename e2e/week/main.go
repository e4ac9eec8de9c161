//go:build unix

// Week is the Go application of the trial that lives through an ordinary week. It says nothing about repeats, except
// that a charge runs at most once. testdata/week/shop.py has the same jobs in Python.
//
// Its variables say which version it is:
//
//	WEEK_FIELD     if set, the argument of its jobs has a coupon
//	WEEK_FUNCTION  if set, it has the endpoint gift
//	WEEK_START     "slow" or "broken"
//	WEEK_ADDR      the address of its web server
//	WEEK_DIR       the directory of the diary, the locks and the store
//	WEEK_INBOX     if set, its singleton also sends letters to an entity
//	WEEK_PROCESS   its name in the diary
package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

const (
	slowStart  = 4 * time.Second
	jobsAtOnce = 8
)

// An order is the argument of a job.
type order interface {
	plainOrder | couponOrder
	task() task
}

type plainOrder struct {
	Task task `json:"task"`
}

type couponOrder struct {
	Task   task   `json:"task"`
	Coupon string `json:"coupon"`
}

func (o plainOrder) task() task  { return o.Task }
func (o couponOrder) task() task { return o.Task }

func main() {
	setup := setUp[plainOrder]
	if os.Getenv("WEEK_FIELD") != "" {
		setup = setUp[couponOrder]
	}
	cfg := server.FromEnv()
	cfg.Node.Kinds = kinds
	server.Main(cfg, setup)
}

func setUp[O order](ctx context.Context, node *cluster.Node) error {
	switch os.Getenv("WEEK_START") {
	case "slow":
		time.Sleep(slowStart)
	case "broken":
		return errors.New("this version is broken")
	}
	do := func(ctx context.Context, o O) (string, error) { return work(ctx, node, o.task()) }
	jobs := []cluster.Endpoint{
		cluster.Func[O, string]("mail").Serve(do),
		cluster.Func[O, string]("charge").Serve(do).AtMostOnce(),
	}
	if os.Getenv("WEEK_FUNCTION") != "" {
		jobs = append(jobs, cluster.Func[O, string]("gift").Serve(do))
	}
	tick := cluster.Func[cluster.None, string]("tick").Serve(func(ctx context.Context, _ cluster.None) (string, error) {
		return work(ctx, node, task{Lock: "go-tick"})
	}).WithSchedule(cluster.Schedule{Cron: "@every 2s"})
	if _, err := node.Spawn(ctx, "goshop", append(cluster.ShareLimit(jobsAtOnce, jobs...), tick)...); err != nil {
		return err
	}
	if _, err := node.Spawn(ctx, printerOf(process), printOut.Serve(printForEver)); err != nil {
		return err
	}
	mux := site[O]{node}.routes()
	if err := setUpActors(ctx, node, mux); err != nil {
		return err
	}
	return service.HTTP(ctx, &http.Server{Addr: os.Getenv("WEEK_ADDR"), Handler: mux, ReadHeaderTimeout: time.Minute})
}

func setUpActors(ctx context.Context, node *cluster.Node, mux *http.ServeMux) error {
	pong := func(context.Context, cluster.None) (cluster.None, error) { return cluster.None{}, nil }
	desk, err := node.Spawn(ctx, "desk", post.Serve(read), ping.Serve(pong))
	if err != nil {
		return err
	}
	archive, err := node.Spawn(ctx, "archive", post.Serve(read))
	if err != nil {
		return err
	}
	front{node, desk, archive}.addRoutes(mux)
	service.Go(ctx, func(ctx context.Context) error { return node.Singleton(ctx, "clock", clock{node, desk}.run) })
	service.Go(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		record("stopping", "-", 0)
		return nil
	})
	service.Defer(ctx, func(context.Context) error {
		record("cleanup", "-", 0)
		return nil
	})
	return nil
}
