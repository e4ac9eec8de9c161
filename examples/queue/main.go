// Command queue starts a server, queues a run, and waits for its result.
package main

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
)

// Count counts the words of a text.
const Count = cluster.Func[string, int]("count")

func count(_ context.Context, text string) (int, error) {
	return len(strings.Fields(text)), nil
}

func main() {
	ctx := context.Background()
	srv, err := server.Start(ctx, server.Config{Dir: "tandem-data", Listen: "127.0.0.1:0"})
	check(err)
	defer func() { check(srv.Close()) }()
	counter, err := srv.Node().Spawn(ctx, "counter", Count.Serve(count).WithLimit(10))
	check(err)
	run, err := Count.Queue(ctx, counter, "one two three", cluster.RunOptions{})
	check(err)
	words, err := run.Wait(ctx)
	check(err)
	fmt.Println(words, "words")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
