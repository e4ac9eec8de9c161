// Jobs hands long jobs to workers on several nodes, and prints how far they are. If a worker dies,
// another one does its job. Start a cluster, then each of the others in a terminal of its own:
//
//	go run ./cmd/tandem local                              # prints what to export in the others
//	go run ./examples/jobs $TANDEM_CLUSTER                 # a worker; start as many as you like
//	go run ./examples/jobs $TANDEM_CLUSTER a.mov b.mov     # the jobs
//	go run ./cmd/tandem cancel films --reason "disk full"  # stops all jobs, on all nodes
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

const (
	// Convert converts a film. It sends how much is done, in percent.
	Convert = cluster.Task[string, cluster.None, cluster.None, int, string]("convert")
	// ConvertAll spreads films over all workers.
	ConvertAll = cluster.Func[[]string, cluster.None]("convert-all")
)

func convert(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], film string) (string, error) {
	err := c.Started(ctx, cluster.None{})
	for percent := 0; percent <= 100 && err == nil; percent += 20 {
		time.Sleep(500 * time.Millisecond) // The work. It ends soon after a cancel, because Send fails then.
		err = c.Send(ctx, percent)
	}
	return film + ".webm", err
}

// order gives a film to the least busy worker.
func order(ctx context.Context, node *cluster.Node, film string) error {
	err := node.Spread(ctx, "worker", func(p *cluster.Portal) error {
		result, err := Convert.Open(ctx, p, film, func(ctx context.Context, c *cluster.Parent[cluster.None, int, string], _ cluster.None) error {
			for percent, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				fmt.Printf("%s: %d%%\n", film, percent)
			}
			return nil
		})
		if err == nil {
			fmt.Println(film, "is now", result)
		}
		return err
	})
	if errors.As(err, new(*cluster.LinkLost)) { // The worker died. Its job may run twice, which does no harm here.
		return order(ctx, node, film)
	}
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	if len(os.Args) < 2 {
		log.Fatal("usage: jobs URL [FILM...]\nURL is the NATS server of a cluster, as printed by: go run ./cmd/tandem local")
	}
	node, err := cluster.Start(ctx, cluster.Config{Join: os.Args[1]})
	if err == nil {
		err = errors.Join(run(ctx, node, os.Args[2:]), node.Close())
	}
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

// run serves as a worker if there are no films, and otherwise has them converted.
func run(ctx context.Context, node *cluster.Node, films []string) error {
	if len(films) == 0 {
		_, err := node.Spawn(ctx, "worker", Convert.Serve(convert))
		if err == nil {
			<-ctx.Done()
		}
		return err
	}
	all, err := node.Spawn(ctx, "films", ConvertAll.Serve(func(ctx context.Context, films []string) (none cluster.None, err error) {
		return none, node.Nursery(ctx, func(_ context.Context, jobs *cluster.Nursery) error {
			for _, film := range films {
				jobs.Go(func(ctx context.Context) error { return order(ctx, node, film) })
			}
			return nil
		})
	}))
	if err == nil {
		_, err = ConvertAll.Call(ctx, all, films)
	}
	return err
}
