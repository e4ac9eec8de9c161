package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// counterCall adds one to the counter if its argument, the id of the addition, is not empty. It returns the value.
const counterCall = cluster.Func[string, int]("counter")

// A counter is a node that competes for the singleton "counter", and calls it from several clients. It prints a line
// before and after each call.
type counter struct {
	store   string        // The path of the store's socket.
	timeout time.Duration // Of a call.
	node    *cluster.Node
}

// run runs the node until a signal, and then drains it.
func (c *counter) run(cfg cluster.Config) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	joining, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	if c.node, err = cluster.Start(joining, cfg); err != nil {
		return err
	}
	var singleton, clients sync.WaitGroup
	singleton.Go(func() {
		for err := error(nil); !errors.Is(err, cluster.ErrClosed); {
			err = c.node.Singleton(context.Background(), "counter", c.serve)
			fmt.Println("returned", err)
		}
	})
	for i := range 2 {
		clients.Go(func() { c.call(ctx, fmt.Sprint(cfg.Name, ".", i)) })
	}
	fmt.Println("ready")
	<-ctx.Done()
	draining, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	err = c.node.Drain(draining)
	clients.Wait()
	defer singleton.Wait()
	return errors.Join(err, c.node.Close())
}

// serve is one term. Additions go through the store. Reads come from memory, so only the lease keeps them current.
func (c *counter) serve(ctx context.Context) error {
	fence, _ := cluster.Fence(ctx)
	value, err := c.ask("load", fence, 0, "-")
	if err != nil {
		return err
	}
	var mu sync.Mutex // Guards value.
	_, err = c.node.Spawn(ctx, "counter", counterCall.Serve(func(_ context.Context, id string) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		if id != "" {
			<-time.After(10 * time.Millisecond) // So that freezes hit between the check of the lease and the write.
			if _, err := c.ask("save", fence, value+1, id); err != nil {
				return 0, err
			}
			value++
		}
		return value, nil
	}))
	if err != nil {
		return err
	}
	fmt.Println("term", fence)
	<-ctx.Done()
	return nil
}

// ask sends one request to the store, and returns the stored value.
func (c *counter) ask(verb string, fence uint64, value int, id string) (stored int, err error) {
	conn, err := new(net.Dialer).DialContext(context.Background(), "unix", c.store)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	if _, err = fmt.Fprintln(conn, verb, fence, value, id); err == nil {
		_, err = fmt.Fscanln(conn, &stored)
	}
	if err == nil && stored < 0 {
		err = errors.New("the store has seen a higher fencing number")
	}
	return stored, err
}

// call adds and reads at random until ctx is done.
func (c *counter) call(ctx context.Context, client string) {
	portal := c.node.Named("counter")
	for n := 0; ctx.Err() == nil; n++ {
		id := fmt.Sprint(client, ".", n)
		verb := "read"
		arg := ""
		if rand.IntN(2) == 0 {
			verb, arg = "add", id
		}
		calling, stop := context.WithTimeout(context.Background(), c.timeout)
		fmt.Println(verb, id, time.Now().UnixNano())
		if value, err := counterCall.Call(calling, portal, arg); err != nil {
			fmt.Printf("failed %s %q\n", id, err)
		} else {
			fmt.Println("got", id, time.Now().UnixNano(), value)
		}
		stop()
		<-time.After(rand.N(60 * time.Millisecond))
	}
}
