//go:build unix

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
	workerlib "github.com/tandem-actors/tandem/worker"
)

// reactorVar makes this binary a worker of TestEnds, or else its service with the actor that the value names.
const reactorVar = "E2E_REACTOR"

// A script is the argument of the handlers of TestEnds. A handler writes its process id to Prefix.pid, waits for the
// cause, and then reacts. The test creates Prefix.signaled after it has sent a signal that the handler ignores.
type script struct {
	Cause    string `json:"cause"`
	Reaction string `json:"reaction"`
	Prefix   string `json:"prefix"`
}

func serveReactor(actor string) {
	if os.Getenv(workerlib.Env) == "" {
		service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
			_, err := node.Spawn(ctx, actor, cluster.Func[script, any]("react").Serve(react))
			return err
		})
	}
	err := workerlib.Serve(workerlib.Func("react", func(ctx context.Context, s script) (any, error) {
		switch {
		case s.Cause == "signal" && s.Reaction == "ignore":
			signal.Ignore(syscall.SIGTERM)
		case s.Cause == "signal":
			var stop func()
			ctx, stop = signal.NotifyContext(ctx, syscall.SIGTERM)
			defer stop()
		case s.Reaction == "ignore": // It works until it is killed. Nothing can kill an endpoint, so that only lingers.
			ctx = context.WithoutCancel(ctx)
		}
		return react(ctx, s)
	}))
	if err != nil {
		panic(err)
	}
}

func react(ctx context.Context, s script) (any, error) {
	if err := os.WriteFile(s.Prefix+".pid", fmt.Appendln(nil, os.Getpid()), 0o600); err != nil {
		return nil, err
	}
	for s.Cause != "none" && ctx.Err() == nil {
		if _, err := os.Stat(s.Prefix + ".signaled"); err == nil {
			break
		}
		<-time.After(50 * time.Millisecond)
	}
	switch s.Reaction {
	case "cause":
		return 1, context.Cause(ctx)
	case "error":
		return nil, errors.New("disk on fire")
	case "panic":
		panic("disk on fire")
	case "ignore":
		<-time.After(200 * time.Millisecond)
	case "exit0":
		os.Exit(0)
	case "exit1":
		os.Exit(1)
	case "unsendable":
		return func() {}, nil
	}
	return 1, nil
}
