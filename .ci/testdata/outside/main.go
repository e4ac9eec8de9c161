// Outside is a program of another module. It joins a cluster, calls the actor echo, and
// cancels it. The script .ci/newest builds and runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/cluster"
)

func main() {
	var cfg cluster.Config
	flag.StringVar(&cfg.Join, "join", "", "URL of the cluster")
	flag.StringVar(&cfg.Keys, "keys", "", "directory of keys")
	flag.Parse()
	if cfg.Join == "" {
		log.Fatal("-join is missing")
	}
	if err := run(cfg); err != nil {
		log.Fatal(err)
	}
}

func run(cfg cluster.Config) error {
	ctx, stop := context.WithTimeout(context.Background(), 30*time.Second)
	defer stop()
	node, err := cluster.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()
	portal, err := node.WaitFor(ctx, echo.Name)
	if err != nil {
		return err
	}
	got, err := echo.Call.Call(ctx, portal, "hello")
	if err != nil {
		return err
	}
	if got != "hello" {
		return fmt.Errorf("echo returned %v, want hello", got)
	}
	return portal.Cancel(ctx, errors.New("the check is over"))
}
