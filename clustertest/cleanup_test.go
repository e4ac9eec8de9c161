package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/worker"
)

const (
	importFile = cluster.Func[cluster.None, cluster.None]("import")
	removeFile = cluster.Func[cluster.None, cluster.None]("remove")
)

// importStops are the ways in which the run of importFile on node is stopped. Its timeout is a minute.
var importStops = map[string]func(ctx context.Context, node *cluster.Node, run *cluster.Run[cluster.None]) error{
	"cancel": func(ctx context.Context, _ *cluster.Node, run *cluster.Run[cluster.None]) error {
		return run.Cancel(ctx, nil)
	},
	"timeout": func(context.Context, *cluster.Node, *cluster.Run[cluster.None]) error { return nil },
	"drain": func(ctx context.Context, node *cluster.Node, _ *cluster.Run[cluster.None]) error {
		grace, stop := context.WithTimeout(ctx, 10*time.Second)
		defer stop()
		_ = node.Drain(grace) // The run outlasts it.
		return node.Close()
	},
}

// stopImport stops a run of handler, and waits until removeFile has run once, on that node or its successor.
func stopImport(t *testing.T, c *clustertest.Cluster, how string, handler func(context.Context, *cluster.Node)) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	removed := make(chan struct{}, 1)
	remove := removeFile.Serve(func(context.Context, cluster.None) (cluster.None, error) {
		removed <- struct{}{}
		return cluster.None{}, nil
	})
	file := cluster.Kind{Name: "file", Allow: cluster.AllowAll, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{remove}, nil
	}}
	start := func(name string) *cluster.Node {
		node := c.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{file}})
		must.Get(node.Spawn(ctx, "files", remove, importFile.Serve(func(ctx context.Context, _ cluster.None) (cluster.None, error) {
			handler(ctx, node)
			return cluster.None{}, context.Cause(ctx)
		})))
		return node
	}
	node := start("a")
	run := must.Get(importFile.Queue(ctx, c.Node("web").Named("files"), cluster.None{}, cluster.RunOptions{Timeout: time.Minute}))
	time.Sleep(5 * time.Second)
	if len(removed) > 0 {
		t.Error("the cleanup has run before the end of the job")
	}
	if err := importStops[how](ctx, node, run); err != nil {
		t.Error(err)
	}
	start("b")
	select {
	case <-removed:
	case <-ctx.Done():
		t.Error("the cleanup has not run")
	}
}

func TestQueue_takesTheCleanupOfAStoppedJob(t *testing.T) {
	t.Parallel()
	for how := range importStops {
		for name, target := range map[string]func(*cluster.Node) *cluster.Portal{
			"actor":  func(n *cluster.Node) *cluster.Portal { return n.Named("files") },
			"entity": func(n *cluster.Node) *cluster.Portal { return n.Entity("file", "x") },
		} {
			t.Run(how+"/"+name, func(t *testing.T) {
				t.Parallel()
				clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
					stopImport(t, c, how, func(ctx context.Context, node *cluster.Node) {
						<-ctx.Done()
						time.Sleep(time.Second) // A drained node is closed by then.
						_, err := removeFile.Queue(ctx, target(node), cluster.None{}, cluster.RunOptions{})
						if err != context.Cause(ctx) { // Programs compare it so.
							t.Errorf("with the handler's ctx: got %v, want only its cause", err)
						}
						if how == "cancel" {
							_, err := removeFile.Queue(context.WithoutCancel(ctx), target(node), cluster.None{}, cluster.RunOptions{})
							if !errors.As(err, new(*cluster.Canceled)) || !strings.Contains(err.Error(), "nothing was queued; to queue cleanup") {
								t.Errorf("with WithoutCancel: got %v, want the cancel and the way", err)
							}
						}
						if _, err := removeFile.Queue(context.Background(), target(node), cluster.None{}, cluster.RunOptions{}); err != nil {
							t.Errorf("with a new ctx: %v", err)
						}
					})
				})
			})
		}
	}
}

func TestQueue_takesCleanupInAdvance(t *testing.T) {
	t.Parallel()
	for how := range importStops {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
				stopImport(t, c, how, func(ctx context.Context, node *cluster.Node) {
					id := worker.InfoOf(ctx).ID
					afterwards := cluster.RunOptions{After: []string{id}, AfterAny: true, Unique: "remove/" + id, AtLeastOnce: true}
					must.Get(removeFile.Queue(context.Background(), node.Named("files"), cluster.None{}, afterwards))
					<-ctx.Done()
				})
			})
		})
	}
}

func TestQueue_doesNotHoldUpAClosingNode(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		node, results := c.Node("a"), make(chan error, 1)
		files := must.Get(node.Spawn(t.Context(), "files", importFile.Serve(func(ctx context.Context, none cluster.None) (cluster.None, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			_, err := importFile.Queue(context.Background(), node.Named("unknown"), none, cluster.RunOptions{})
			results <- err
			return none, context.Cause(ctx)
		})))
		// A node waits for the handlers of runs before it closes, so only that of a call meets the close.
		var calling sync.WaitGroup
		defer calling.Wait()
		calling.Go(func() { _, _ = importFile.Call(t.Context(), files, cluster.None{}) })
		time.Sleep(5 * time.Second)
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		if err := <-results; !errors.Is(err, cluster.ErrClosed) || !strings.Contains(err.Error(), "AfterAny") {
			t.Errorf("got %v, want ErrClosed and the other way", err)
		}
	})
}
