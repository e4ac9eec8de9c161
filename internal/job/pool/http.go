package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/tandem-actors/tandem/internal/job/pool/httpworker"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// portTries is how many ports a server is offered, if other programs keep taking them first.
const portTries = 3

// checkHTTP calls wrong for each mistake in the settings of an HTTP server.
func (c Config) checkHTTP(wrong func(format string, args ...any)) {
	if c.Protocol != HTTP {
		if !c.HTTP.IsZero() {
			wrong("http: these settings need protocol: %s", HTTP)
		}
		return
	}
	for _, err := range c.HTTP.Check() {
		wrong("%w", err)
	}
	if len(c.Endpoints) > 0 {
		wrong("endpoints: an HTTP server needs a path for each endpoint; use http.calls and http.streams")
	}
	if c.Ping != (Ping{}) {
		wrong("ping: an HTTP server gets health checks instead; use http.health_interval")
	}
	// Env has the variables of all workers, and Slots has further ones for each single worker.
	for _, variables := range append([]map[string]string{c.Env}, c.Slots...) {
		if _, ok := variables[httpworker.EnvPort]; ok {
			wrong("env, slots: the pool chooses a free port and sets %s itself; leave it out", httpworker.EnvPort)
			break
		}
	}
}

// launchServer starts an HTTP server with the command c, and connects w to it once it is healthy.
//
// Another program may take the chosen port before the server listens. The server is then stopped and started with a new
// port, up to portTries times in all. After the final failure, any process remains in w.tree, and is stopped along with
// w.
func (p *Pool) launchServer(ctx context.Context, w *proc, c process.Command) error {
	for try := 1; ; try++ {
		server, err := httpworker.New(w.cfg.HTTP)
		if err != nil {
			return err
		}
		if w.tree, err = p.group.StartTree(ctx, withPort(c, server)); err != nil {
			server.Close()
			return err
		}
		if err = server.AwaitReady(ctx, w.tree); err == nil {
			err = p.connectAdapter(w, server)
		} else if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("%w within %v (start_timeout): %w", errNotReady, w.cfg.StartTimeout, err)
		}
		if err == nil {
			return nil
		}
		server.Close()
		if !errors.Is(err, httpworker.ErrPortTaken) || try == portTries {
			return err
		}
		// Do not retry if processes survived the kill, because they may still hold the worker's device, such as a GPU.
		if exit := w.tree.Stop(w.killCtx, nil); exit.Survivors > 0 {
			return err
		}
	}
}

// withPort returns c with $PORT replaced by the port of server in its arguments and variables, and with the variable
// PORT set.
func withPort(c process.Command, server *httpworker.Server) process.Command {
	expand := func(texts ...string) (all []string) {
		for _, text := range texts {
			all = append(all, server.Expand(text))
		}
		return all
	}
	c.Args, c.Env = expand(c.Args...), append(expand(c.Env...), server.Expand(httpworker.EnvPort+"=$PORT"))
	return c
}

// An adapter speaks the protocol of workers for a program that speaks another one.
type adapter interface {
	Serve(in io.ReadCloser, out io.WriteCloser, concurrency int, failed func(why error))
	Close()
}

// connectAdapter connects w by two pipes to server, which translates the worker protocol to HTTP or MCP, and runs
// server in a goroutine. The rest of the pool can then treat w like any other worker.
func (p *Pool) connectAdapter(w *proc, server adapter) error {
	jobs, in, err := os.Pipe()
	if err != nil {
		return err
	}
	out, answers, err := os.Pipe()
	if err != nil {
		return errors.Join(err, jobs.Close(), in.Close())
	}
	w.in = in
	w.out = out
	w.conn = worker.NewConn(out, in)
	w.adapter.Go(func() { // Ends soon after the processes of w.
		defer server.Close()
		server.Serve(jobs, answers, w.cfg.Concurrency, func(why error) { p.reportBroken(w, why) })
	})
	return nil
}
