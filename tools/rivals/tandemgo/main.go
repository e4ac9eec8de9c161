// Command tandem-rival is the worker and the client in Go for on_tandem_go.py and on_tandem_func.py.
//
//	tandem-rival work                 is a worker of a pool
//	tandem-rival serve [OPTION...]    is a service with a Func; on_tandem_func.py lists the options
//	tandem-rival queue [URL]          queues a run for each byte that arrives at the port 7000, and then returns that byte
//
// With a URL, queue posts to a gateway. Without one, it is a service that calls Func.Queue.
//
// ../build compiles this file with the packages and dependencies of the checkout that is measured.
package main

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
	"github.com/tandem-actors/tandem/worker"
)

type echo struct {
	Arg int `json:"arg"`
}

const echoFunc = cluster.Func[echo, int]("echo")

func handle(_ context.Context, e echo) (int, error) { return e.Arg, nil }

func main() {
	args := os.Args[2:]
	switch os.Args[1] {
	case "work":
		if err := worker.Serve(worker.Func("echo", handle)); err != nil {
			log.Fatal(err)
		}
	case "serve":
		service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
			_, err := node.Spawn(ctx, "echo", endpoint(args))
			return err
		})
	case "queue":
		if len(args) == 0 {
			service.Main(cluster.FromEnv(), setUpClient)
		}
		client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
		serve(func() { queue(client, args[0]) })
	}
}

// endpoint returns the endpoint for the options in the name of a system.
func endpoint(options []string) cluster.Endpoint {
	e := echoFunc.Serve(handle).WithLimit(2)
	if slices.Contains(options, "wide") {
		e = e.WithLimit(100)
	}
	if slices.Contains(options, "retry") {
		e = e.WithDefaults(cluster.RunOptions{Retries: 3, RetryOn: "error,drained,lost", LostAfter: time.Minute})
	}
	if slices.Contains(options, "prefetch") {
		e = e.WithPrefetch(true)
	}
	return e
}

// setUpClient opens the port when the worker has joined. The task ignores a stop, because the benchmark kills the process.
func setUpClient(ctx context.Context, node *cluster.Node) error {
	if _, err := node.WaitFor(ctx, "echo"); err != nil {
		return err
	}
	portal := node.Named("echo")
	service.Go(ctx, func(ctx context.Context) error {
		serve(func() { must(echoFunc.Queue(ctx, portal, echo{}, cluster.RunOptions{})) })
		return nil
	})
	return nil
}

func queue(client *http.Client, url string) {
	request := must(http.NewRequestWithContext(context.Background(), http.MethodPost, url, strings.NewReader(`{"arg":0}`)))
	request.Header.Set("X-Tandem-Queue", "true")
	answer, err := client.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	body := must(io.ReadAll(answer.Body))
	if answer.Body.Close() != nil || answer.StatusCode != http.StatusAccepted {
		log.Fatalf("%s: %s", answer.Status, body)
	}
}

// serve calls queue for each byte that arrives, and then sends the byte back. It never returns.
func serve(queue func()) {
	l := must(new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:7000"))
	for wg := new(sync.WaitGroup); ; {
		conn := must(l.Accept())
		wg.Go(func() {
			for b := []byte{0}; ; must(conn.Write(b)) {
				if _, err := conn.Read(b); err != nil {
					return
				}
				queue()
			}
		})
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
