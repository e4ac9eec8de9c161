// Search is grep -rnF on a cluster: it walks a tree and spreads the files over
// every searcher that it finds. It prints the lines that grep prints in the C
// locale, in any order.
//
//	go run ./examples/search [flags] PATTERN [DIR]
//
// It joins the cluster that --cluster or TANDEM_CLUSTER names, whose nodes have
// to see the same files. Without either it starts one in this process. Like
// grep it exits with 0 if there was a match, 1 if not and 2 if anything could
// not be searched. Ctrl-C, or a reader that closes the output, cancels the work
// everywhere. With OTEL_EXPORTER_OTLP_ENDPOINT, it exports its trace over HTTP.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"go.opentelemetry.io/otel"
)

// Exit statuses. After a signal, including SIGPIPE, the status is exitSignal plus the signal's number, as in shells.
const (
	exitMatch   = 0
	exitNoMatch = 1
	exitError   = 2
	exitSignal  = 128
)

// A signaled is the cause of a context that a signal canceled.
type signaled struct{ signal syscall.Signal }

// Error names the signal.
func (s signaled) Error() string { return "got signal " + s.signal.String() }

// Is makes a signaled match [context.Canceled].
func (s signaled) Is(target error) bool { return target == context.Canceled }

func main() { os.Exit(run()) }

// run runs the search and cancels it on a signal. A second signal ends the program at once.
func run() int {
	signal.Ignore(syscall.SIGPIPE) // Write then returns an error, so the search can be canceled first.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithCancelCause(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { // Ends with the first signal, or with run.
		select {
		case sig := <-signals:
			signal.Reset(os.Interrupt, syscall.SIGTERM)
			cancel(signaled{sig.(syscall.Signal)})
		case <-ctx.Done():
		}
	})
	code := command(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if s, ok := errors.AsType[signaled](context.Cause(ctx)); ok && code == exitError {
		return exitSignal + int(s.signal)
	}
	return code
}

// command is the program without its signal handling. It returns the exit status.
func command(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	opts, err := parse(args, os.Getenv, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return exitMatch
	}
	if err != nil {
		fmt.Fprintln(stderr, "search:", err)
		return exitError
	}
	out := newOutput(stdout, stderr, opts.max)
	stopTracing, err := startTracing(ctx, out.notes)
	if err == nil {
		err = traced(ctx, opts, out)
	}
	stopTracing()
	e := out.close()
	if err == nil {
		err = e
	}
	switch {
	case errors.Is(err, errClosed):
		return exitSignal + int(syscall.SIGPIPE) // The reader left on purpose, so print nothing.
	case err != nil:
		fmt.Fprintln(stderr, "search:", err)
		return exitError
	case out.failed:
		return exitError
	case out.matched:
		return exitMatch
	default:
		return exitNoMatch
	}
}

// traced connects to the cluster and searches, within one trace.
func traced(ctx context.Context, opts options, out *output) error {
	ctx, span := otel.Tracer("examples/search").Start(ctx, "search")
	defer span.End()
	c, err := connect(ctx, opts)
	if err != nil {
		return err
	}
	defer c.close()
	return newJob(c, opts, out).run(ctx)
}
