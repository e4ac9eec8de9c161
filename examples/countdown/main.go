// Countdown is the program of the tutorial in docs/go.md. One process counts, and another one watches. Run each of
// these commands in a terminal of its own:
//
//	go run ./cmd/tandem local
//	go run ./examples/countdown -name base
//	go run ./examples/countdown -name ann -from 10
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
)

func main() {
	name := flag.String("name", "", "name of this node")
	from := flag.Int("from", 0, "watch a countdown from this number; without it, serve")
	flag.Parse()
	log.SetFlags(0)
	if err := run(*name, *from); err != nil {
		log.Fatal("error: ", err)
	}
}

func run(name string, from int) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	cfg := cluster.FromEnv()
	cfg.Name = name
	cfg.Errors = []fault.Registration{fault.Value("countdown.too_high", errTooHigh)}
	node, err := cluster.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()
	if from > 0 {
		last, err := watch(ctx, node, from)
		if err == nil {
			fmt.Println(last)
		}
		return err
	}
	pad, err := node.Spawn(ctx, "pad", Count.Serve(count))
	if err != nil {
		return err
	}
	fmt.Println("ready")
	return pad.Wait(ctx) // It returns why the actor or ctx has ended.
}
