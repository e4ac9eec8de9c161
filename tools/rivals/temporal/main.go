// Command temporal-worker is a worker of Temporal for one activity at a time. It is in Go because
// conda-forge has no Python SDK. Only hold runs Python: as a process, which a cancel kills.
//
// It is a module of its own, so that Tandem does not depend on Temporal.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
)

func hold(ctx context.Context, arg []string) error {
	go func() { // Only an activity that sends heartbeats hears of a cancel.
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			activity.RecordHeartbeat(ctx)
		}
	}()
	err := exec.CommandContext(ctx, "python", append([]string{"-m", "jobs"}, arg...)...).Run()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func main() {
	c, err := client.Dial(client.Options{HostPort: "127.0.0.1:7233"})
	if err != nil {
		log.Fatal(err)
	}
	w := worker.New(c, "jobs", worker.Options{MaxConcurrentActivityExecutionSize: 1, DisableWorkflowWorker: true, MaxHeartbeatThrottleInterval: 100 * time.Millisecond})
	for name, f := range map[string]any{
		"echo":       func(_ context.Context, n int) (int, error) { return n, nil },
		"echo_bytes": func(_ context.Context, b []byte) ([]byte, error) { return b, nil },
		"program":    func(context.Context, int) (int, error) { return 0, exec.Command("/bin/true").Run() },
		"pid":        func(context.Context, int) (int, error) { time.Sleep(50 * time.Millisecond); return os.Getpid(), nil },
		"hold":       hold,
	} {
		w.RegisterActivityWithOptions(f, activity.RegisterOptions{Name: name})
	}
	log.Fatal(w.Run(nil))
}
