package remote

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// hour is the default limit of the gateway in these tests.
const hour = 300 * time.Millisecond

// startBusyPool starts the actor "busy", whose only worker is free after wait. Its endpoint "long" takes as long as work.
// It returns the address of a gateway.
func startBusyPool(t *testing.T, wait, work time.Duration) (addr string) {
	n, err := cluster.Start(t.Context(), cluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	free := sync.OnceValue(func() time.Time { return time.Now().Add(wait) })
	line := cluster.Task[spread.Demand, spread.Status, spread.Demand, spread.Status, cluster.None](spread.BacklogEndpoint).Serve(
		func(ctx context.Context, c *cluster.Child[spread.Status, spread.Demand, spread.Status], _ spread.Demand) (none cluster.None, err error) {
			_ = c.Started(ctx, spread.Status{Jobs: 1})
			if sleep.For(ctx, time.Until(free())) == nil {
				_ = c.Send(ctx, spread.Status{Jobs: 1, Invitations: 1})
				for range c.All(ctx) {
				}
			}
			return none, nil
		})
	_, err = n.Spawn(t.Context(), "busy", line,
		cluster.Func[any, string]("long").Serve(func(ctx context.Context, _ any) (string, error) { return "done", sleep.For(ctx, work) }),
		job.ExecOf("run").Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, job.Output], _ job.ExecArgs) (job.Exit, error) {
			_ = c.Started(ctx, cluster.None{})
			return job.Exit{}, c.Send(ctx, job.Output{Stdout: []byte("done\n")})
		}))
	if err != nil {
		t.Fatal(err)
	}
	g := gateway.New(gateway.Config{MaxWait: hour})
	g.Use(n)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = g.Serve(l) })
	t.Cleanup(func() {
		ctx, stop := context.WithTimeout(context.Background(), testkit.Timeout)
		defer stop()
		_ = g.Close(ctx)
		serving.Wait()
	})
	return l.Addr().String()
}

// execAt runs j on the actor "busy", and returns its output.
func execAt(t *testing.T, addr string, j Job) (output string, err error) {
	gw, err := client.New(addr, "")
	if err != nil {
		return "", err
	}
	defer gw.Close()
	var out bytes.Buffer
	j.Actor = "busy"
	j.Stdout = &out
	j.Stderr = &out
	j.Program = j.Endpoint == ""
	if !j.Program {
		j.JSON = value.JSON(value.Null)
	}
	_, err = Exec(testkit.Soon(t), Through(gw), j)
	return out.String(), err
}

func TestExec_outlastsTheDefaultLimitOfAGateway(t *testing.T) {
	t.Parallel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, inBatch := range []bool{false, true} {
		for _, timeout := range []time.Duration{0, time.Hour} {
			for _, endpoint := range []string{"", "long"} {
				j, addr := Job{Endpoint: endpoint, InBatch: inBatch, Options: runopt.Options{Timeout: timeout}}, startBusyPool(t, 2*hour, 2*hour)
				wg.Go(func() {
					if got, err := execAt(t, addr, j); got != "done\n" || err != nil {
						t.Errorf("endpoint %q, in a batch %t, timeout %v: got %q, %v", endpoint, inBatch, timeout, got, err)
					}
				})
			}
		}
	}
}
