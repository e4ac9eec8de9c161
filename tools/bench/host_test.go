//go:build unix

package bench

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// The benchmarks in this file measure what calls do to the rest of the program that runs the node. A shortcut that
// makes frequent calls faster must not delay that program when an endpoint suddenly computes.

const (
	// load is an endpoint that usually returns at once.
	load = cluster.Func[chore, time.Duration]("load")
	// unrelated starts a TCP server that echoes one connection without Tandem, and returns its address.
	unrelated = cluster.Func[cluster.None, string]("unrelated")
)

// A chore tells the endpoint load what to do.
type chore int

const (
	doNothing   chore = iota
	compute           // Keep a thread busy for computeTime.
	setTimer          // Set a timer that expires after pause.
	reportTimer       // Return how late that timer has fired.
)

const (
	computeTime = 30 * time.Millisecond
	pause       = 2 * time.Millisecond
)

// serveLoad returns the endpoint load.
func serveLoad() cluster.Endpoint {
	late := make(chan time.Duration, 1)
	return load.Serve(func(_ context.Context, c chore) (time.Duration, error) {
		begun := time.Now()
		switch c {
		case doNothing:
		case compute:
			for time.Since(begun) < computeTime { // The loop is the work.
			}
		case setTimer:
			time.AfterFunc(pause, func() { late <- time.Since(begun) - pause })
		case reportTimer:
			return <-late, nil
		}
		return 0, nil
	})
}

func serveUnrelated(context.Context, cluster.None) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() { // It ends with the connection, or with the process.
		defer l.Close()
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			_, _ = io.Copy(c, c) // The client notices a failure.
		}
	}()
	return l.Addr().String(), nil
}

// do calls load n times.
func do(c chore, n int) (err error) {
	for i := 0; i < n && err == nil; i++ {
		_, err = load.Call(context.Background(), far, c)
	}
	return err
}

// twenty reports the median of 20 results of f.
func twenty(f func() (time.Duration, error)) func(b *testing.B) {
	return func(b *testing.B) {
		took := make([]float64, fixed(20))
		for i := range took {
			d, err := f()
			if err != nil {
				b.Fatal(err)
			}
			took[i] = float64(d)
		}
		once(b)
		report(b, median(took), "ns/op")
	}
}

// How long an unrelated server in the node's process takes to answer: without calls, and while an endpoint computes
// after many brief calls.
func BenchmarkHostServer(b *testing.B) {
	addr, err := unrelated.Call(b.Context(), far, none)
	if err != nil {
		b.Fatal(err)
	}
	c, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	ask := func() (time.Duration, error) {
		time.Sleep(pause) // The endpoint has begun to compute by then.
		data, begun := []byte{0}, time.Now()
		_, failure := c.Write(data)
		if failure = errors.Join(failure, c.SetReadDeadline(begun.Add(timeout))); failure == nil {
			_, failure = c.Read(data)
		}
		return time.Since(begun), failure
	}
	beside(b, twenty(ask), twenty(func() (time.Duration, error) {
		if err := do(doNothing, fixed(500)); err != nil {
			return 0, err
		}
		computed := make(chan error, 1)
		go func() { computed <- do(compute, 1) }()
		took, err := ask()
		return took, errors.Join(err, <-computed)
	}))
}

// How late a timer in the node's process fires: in an idle process, and while an endpoint computes after many brief
// calls. On Linux, any timer of Go may be a millisecond late.
func BenchmarkHostTimer(b *testing.B) {
	late := func(before ...error) (time.Duration, error) {
		if err := errors.Join(before...); err != nil {
			return 0, err
		}
		return load.Call(b.Context(), far, reportTimer)
	}
	beside(b,
		twenty(func() (time.Duration, error) { return late(do(setTimer, 1)) }),
		twenty(func() (time.Duration, error) {
			return late(do(doNothing, fixed(500)), do(setTimer, 1), do(doNothing, 3), do(compute, 1))
		}))
}
