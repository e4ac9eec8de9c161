package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"

	"github.com/tandem-actors/tandem/worker"
)

func shout(_ context.Context, text string) (string, error) {
	if text == "" {
		return "", worker.BadRequest(errors.New("the text is empty"))
	}
	return strings.ToUpper(text), nil
}

// This is the main function of a worker with two endpoints. A pool starts the program.
func Example() {
	count := func(_ context.Context, job *worker.Job, n int) (string, error) {
		for i := range n {
			if err := job.Send(i); err != nil {
				return "", err
			}
		}
		return "done", nil
	}
	if err := worker.Serve(worker.Func("shout", shout), worker.Stream("count", count)); err != nil {
		log.Fatal(err)
	}
}

// This example plays the node: it reads the worker's hello, sends a call and reads the result.
func ExampleServeConn() {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() { _ = worker.ServeConn(worker.NewConn(theirs, theirs), 1, worker.Func("shout", shout)) }()

	node := worker.NewConn(ours, ours)
	hello, err := node.Read()
	if err != nil {
		log.Fatal(err)
	}
	call := &worker.Frame{Kind: worker.KindCall, ID: 1, Endpoint: hello.Endpoints[0].Name, Arg: []byte(`"stop"`)}
	if err := node.Write(call); err != nil {
		log.Fatal(err)
	}
	result, err := node.Read()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result.Kind, string(result.Value))
	// Output: result "STOP"
}
