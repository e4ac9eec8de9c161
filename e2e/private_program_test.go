//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
	goworker "github.com/tandem-actors/tandem/worker"
)

// failingVar makes this binary a "server", a "service" or a "worker" whose work fails with its argument.
const failingVar = "TANDEM_TEST_FAILING"

const (
	failFunc  = cluster.Func[string, string]("fail")
	relayFunc = cluster.Func[string, string]("relay")
	crashFunc = cluster.Func[string, string]("crash")
)

func failWith(_ context.Context, word string) (string, error) {
	return "", fmt.Errorf("cannot use %s", word)
}

// brittle is an entity that ends with the error of its call.
var brittle = cluster.Kind{
	Name: "brittle", Allow: cluster.AllowAll,
	Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{crashFunc.Serve(func(ctx context.Context, word string) (string, error) {
			_, err := failWith(ctx, word)
			own.Cancel(err)
			return "", err
		})}, nil
	},
}

// serveFailing runs the program of a role, and never returns.
func serveFailing(role string) {
	setUp := func(ctx context.Context, node *cluster.Node) error {
		_, err := node.Spawn(ctx, "go-"+role, failFunc.Serve(failWith), relayFunc.Serve(func(ctx context.Context, word string) (string, error) {
			_, _ = crashFunc.Call(ctx, node.Entity(brittle.Name, role), word) // It fails.
			return failFunc.Call(ctx, node.Named("go-"+role), word)
		}))
		return err
	}
	switch role {
	case "server":
		cfg := server.FromEnv()
		if cfg.Database == "" { // Otherwise the start would wait for earlier leases.
			cfg.Node.Kinds = []cluster.Kind{brittle}
		}
		server.Main(cfg, setUp)
	case "service":
		service.Main(cluster.FromEnv(), setUp)
	}
	if err := goworker.Serve(goworker.Func(string(failFunc), failWith)); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}
