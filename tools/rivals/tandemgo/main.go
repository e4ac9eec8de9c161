// Command tandem-rival is the worker and the client in Go for on_tandem_go.py.
//
//	tandem-rival work         is a worker of a pool
//	tandem-rival queue URL    queues a run there for each byte that arrives at the port 7000, and then returns that byte
//
// It is a module of its own, like the program of a user.
package main

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/worker"
)

type echo struct {
	Arg int `json:"arg"`
}

func main() {
	if os.Args[1] == "queue" {
		client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
		serve(func() { queue(client, os.Args[2]) })
	}
	if err := worker.Serve(worker.Func("echo", func(_ context.Context, e echo) (int, error) { return e.Arg, nil })); err != nil {
		log.Fatal(err)
	}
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
