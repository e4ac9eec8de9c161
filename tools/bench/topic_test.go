//go:build unix

package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

const (
	quotes = cluster.Topic[[]byte]("quotes")
	// listen starts subscribers, and sends a message each time that all of them have read a block.
	listen = cluster.Task[audience, cluster.None, cluster.None, cluster.None, cluster.None]("listen")
)

const (
	topicNodes      = 4
	subscribersEach = 250
	blockSize       = 100 // Values.
	blocksAhead     = 8   // How far both publishers may be ahead. The broker drops a connection that is 64 MiB behind.
)

// An audience is what the subscribers of one process read.
type audience struct {
	Key    string // Or subject.
	Blocks int
	URL    string // If set, they use nats.go alone.
}

// serveListen returns the endpoint listen.
func serveListen(n *cluster.Node) cluster.Endpoint {
	return listen.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], a audience) (_ cluster.None, err error) {
		var readers sync.WaitGroup
		defer readers.Wait()
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		var raw *nats.Conn
		if a.URL != "" {
			if raw, err = nats.Connect(a.URL); err != nil {
				return none, err
			}
			defer raw.Close()
		}
		finished, read := make([]atomic.Int32, a.Blocks), make(chan struct{}, a.Blocks)
		for range subscribersEach {
			got := 0
			count := func(*nats.Msg) {
				if got++; got%blockSize == 0 && finished[got/blockSize-1].Add(1) == subscribersEach {
					read <- none
				}
			}
			if raw != nil {
				if _, err := raw.Subscribe(a.Key, count); err != nil {
					return none, err
				}
				continue
			}
			values := quotes.Subscribe(ctx, n, a.Key)
			readers.Go(func() {
				for _, err := range values {
					if err != nil { // A Lagged, too.
						fail(err)
						return
					}
					count(nil)
				}
			})
		}
		if raw != nil {
			if err := raw.FlushTimeout(timeout); err != nil {
				return none, err
			}
		}
		err = c.Started(ctx, none)
		for i := 0; i < a.Blocks && err == nil; i++ {
			select {
			case <-read:
				err = c.Send(ctx, none)
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		return none, err
	})
}

// One delivery of a value that goes to 1,000 subscribers in four other processes: the mean of 3 million.
func BenchmarkTopic(b *testing.B) {
	var servers []*cluster.Portal
	for range topicNodes {
		p, pid, err := another()
		if err != nil {
			b.Fatal(err)
		}
		defer syscall.Kill(pid, syscall.SIGKILL)
		servers = append(servers, p)
	}
	n, err := cluster.Start(b.Context(), cluster.Config{Join: conn.ConnectedUrl()})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	ours := func(key string) error { return quotes.Publish(b.Context(), n, key, value) }
	if err := ours("unread"); err != nil { // Like connecting, the first use of a topic is not measured.
		b.Fatal(err)
	}
	beside(b, fanOut(servers, conn.ConnectedUrl(), func(key string) error { return conn.Publish(key, value) }), fanOut(servers, "", ours))
}

// fanOut measures from the first call of send until all subscribers have read all values.
func fanOut(servers []*cluster.Portal, url string, send func(key string) error) func(b *testing.B) {
	return func(b *testing.B) {
		a := audience{Key: identity.New().String()[28:], Blocks: fixed(30), URL: url}
		ctx, cancel := context.WithTimeout(b.Context(), timeout)
		defer cancel()
		listeners, ctx := errgroup.WithContext(ctx)
		steps := make([]chan struct{}, len(servers)) // The start of each server, and then its blocks.
		for i, p := range servers {
			steps[i] = make(chan struct{}, a.Blocks+1)
			listeners.Go(func() error {
				defer close(steps[i])
				_, err := listen.Open(ctx, p, a, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, cluster.None], _ cluster.None) error {
					steps[i] <- none
					for _, err := range c.All(ctx) {
						if err != nil {
							return err
						}
						steps[i] <- none
					}
					return nil
				})
				return err
			})
		}
		awaitStep := func() {
			for _, step := range steps {
				<-step
			}
		}
		awaitStep()
		begun := time.Now()
		for i := range a.Blocks + blocksAhead {
			if i >= blocksAhead {
				awaitStep()
			}
			for j := 0; j < blockSize && i < a.Blocks; j++ {
				if err := send(a.Key); err != nil {
					b.Fatal(err)
				}
			}
		}
		took := time.Since(begun)
		if err := listeners.Wait(); err != nil {
			b.Fatal(err)
		}
		once(b)
		report(b, float64(took)/float64(a.Blocks*blockSize*topicNodes*subscribersEach), "ns/op")
	}
}
