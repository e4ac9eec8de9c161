package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

// The endpoints of a room. enter returns the number of visits so far, and tell streams the room's key.
const (
	enter = cluster.Func[cluster.None, int]("enter")
	tell  = cluster.Task[cluster.None, cluster.None, cluster.None, string, cluster.None]("tell")
)

// roomTick is the period of a room's timer.
const roomTick = 2 * time.Minute

// rooms is a node that runs entities of the kind "room", or only uses them. On SIGHUP, it enters each room once. On
// SIGALRM, it prints how much memory it uses.
type rooms struct {
	count  int  // How many keys it uses.
	isHost bool // It has the kind.
	starts atomic.Int64
	saves  atomic.Int64
}

func (r *rooms) serve(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	r.starts.Add(1)
	visits := 0
	var box cluster.Mailbox
	var timer *cluster.Timer
	timer = box.After(ctx, roomTick, func(context.Context) error { timer.Reset(roomTick); return nil })
	return box.Serve(
		enter.Serve(func(context.Context, cluster.None) (int, error) { visits++; return visits, nil }),
		tell.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, string], none cluster.None) (cluster.None, error) {
			return none, errors.Join(c.Started(ctx, none), c.Send(ctx, cluster.Key(ctx)))
		}),
	), cluster.OnEnd(ctx, func(context.Context, error) error { r.saves.Add(1); return nil })
}

// run runs the node until SIGTERM, and then drains it.
func (r *rooms) run(cfg cluster.Config) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	begin, weigh := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(begin, syscall.SIGHUP)
	signal.Notify(weigh, syscall.SIGALRM)
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if r.isHost {
		allow := func(caller identity.ActorID) bool { return caller.Name != "guest" }
		cfg.Kinds = []cluster.Kind{{Name: "room", Idle: time.Hour, Allow: allow, Serve: r.serve}}
	}
	joining, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	n, err := cluster.Start(joining, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	for fmt.Println("ready"); ; {
		select {
		case <-begin:
			r.enterAll(ctx, n)
		case <-weigh:
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			fmt.Printf("live heap %d MB, stacks %d MB, %d goroutines\n", m.HeapAlloc/1e6, m.StackInuse/1e6, runtime.NumGoroutine())
		case <-ctx.Done():
			fmt.Println("starts", r.starts.Load())
			err = n.Drain(context.Background())
			fmt.Println("saves", r.saves.Load())
			return err
		}
	}
}

// enterAll enters each room, and prints the sum of the results.
func (r *rooms) enterAll(ctx context.Context, n *cluster.Node) {
	const callers = 250
	var sum atomic.Int64
	err := n.Nursery(ctx, func(_ context.Context, nursery *cluster.Nursery) error {
		for first := range callers {
			nursery.Go(func(ctx context.Context) error {
				for key := first; key < r.count; key += callers {
					visits, err := enter.Call(ctx, n.Entity("room", strconv.Itoa(key)), cluster.None{})
					if err != nil {
						return err
					}
					sum.Add(int64(visits))
				}
				return nil
			})
		}
		return nil
	})
	fmt.Println("entered", sum.Load(), err)
}
