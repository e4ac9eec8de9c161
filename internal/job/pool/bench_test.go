//go:build unix

package pool

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// BenchmarkCall calls a warm worker from the pool's own node.
func BenchmarkCall(b *testing.B) {
	p, err := Start(b.Context(), Config{Workers: 1}.as("worker"), nil)
	if err != nil {
		b.Fatal(err)
	}
	defer p.Close(context.Background())
	n, err := cluster.Start(b.Context(), cluster.Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	to, err := n.Spawn(b.Context(), "pool", p.Endpoints()...)
	if err != nil {
		b.Fatal(err)
	}
	median(b, func() error {
		_, err := double.Call(b.Context(), to, 2)
		return err
	})
}

// BenchmarkProgram runs a program that does nothing, from the pool's own node.
func BenchmarkProgram(b *testing.B) {
	p, err := Start(b.Context(), Config{Command: []string{"true"}, Protocol: Lines, Workers: 1}, nil)
	if err != nil {
		b.Fatal(err)
	}
	defer p.Close(context.Background())
	n, err := cluster.Start(b.Context(), cluster.Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	to, err := n.Spawn(b.Context(), "pool", p.Endpoints()...)
	if err != nil {
		b.Fatal(err)
	}
	median(b, func() error {
		_, err := jobs.ExecOf("run").Open(b.Context(), to, jobs.ExecArgs{}, func(context.Context, *programParent, cluster.None) error { return nil })
		return err
	})
}

// BenchmarkFrames runs the same job on the same worker, over plain pipes. The difference
// to BenchmarkCall is what the cluster and the pool take.
func BenchmarkFrames(b *testing.B) {
	group := process.NewGroup()
	defer group.Close(context.Background())
	_, in, out, err := Dial(b.Context(), group, Config{}.as("worker").command())
	if err != nil {
		b.Fatal(err)
	}
	conn := worker.NewConn(out, in)
	if _, err := conn.Read(); err != nil {
		b.Fatal(err)
	}
	median(b, func() error {
		if err := conn.Write(&worker.Frame{Kind: worker.KindCall, ID: 1, Endpoint: string(double), Arg: []byte("2")}); err != nil {
			return err
		}
		_, err := conn.Read()
		return err
	})
	_, _ = in.Close(), out.Close()
}

// median runs f b.N times and reports the median, which says more than the mean.
func median(b *testing.B, f func() error) {
	var took []time.Duration
	for b.Loop() {
		begun := time.Now()
		if err := f(); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(begun))
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Nanoseconds()), "p50-ns")
}
