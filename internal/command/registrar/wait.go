package registrar

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

const (
	waitTimeout = 30 * time.Second

	// longPoll is how long one query waits for a change. Repeating the query reveals a dead connection.
	longPoll = 20 * time.Second
	// shortPoll replaces longPoll while the registrar's answers may be out of date.
	shortPoll = 500 * time.Millisecond
	// pollGrace is the extra time for the answer to arrive.
	pollGrace = 5 * time.Second
	// retryDelay is the pause before a registrar that did not answer is asked again.
	retryDelay = 500 * time.Millisecond
)

// A waiter waits for actors with a name.
type waiter struct {
	*asker
	name, until string
	count       int
}

func waitCommand() *cobra.Command {
	w := new(waiter)
	cmd := &cobra.Command{
		Use:   "wait NAME",
		Short: "Wait until an actor is up or gone",
		Long: `Wait until an actor with that name is up, and print it. With --count, wait until
that many are up. With --for gone, wait until none is up or suspect.

Exits with code 4 if that takes longer than --timeout. If the registrar restarts
meanwhile, the command keeps waiting.`,
		Example: `  tandem actors wait echo
  tandem actors wait echo --count 3 --timeout 1m
  tandem actors wait echo --for gone && echo "it is gone"`,
		Args: cli.Args("NAME"),
	}
	cmd.Flags().StringVar(&w.until, "for", "up", "what to wait for: up or gone")
	cmd.Flags().IntVar(&w.count, "count", 1, "number of actors that must be up")
	w.asker = addAsker(cmd, waitTimeout)
	cmd.Flags().Lookup("timeout").Usage = "how long to wait"
	cmd.ValidArgsFunction = completeNames(w.asker)
	completeFlag(cmd, "for", cobra.FixedCompletions([]string{"up", "gone"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		w.name = args[0]
		if err := w.check(); err != nil {
			return err
		}
		list, err := w.wait(cmd.Context())
		if err != nil {
			return err
		}
		return w.show(list.Head, actors(list))
	}
	return cmd
}

func (w *waiter) check() error {
	switch {
	case w.until != "up" && w.until != "gone":
		return cli.Errorf(cli.Usage, "use up or gone", "--for %q: no such thing to wait for", w.until)
	case w.count < 1:
		return cli.Errorf(cli.Usage, "give a number of actors, at least 1", "--count %d: not positive", w.count)
	case w.until == "gone" && w.cmd.Flags().Changed("count"):
		return cli.Errorf(cli.Usage, "--for gone waits until all actors with that name are gone", "--for gone excludes --count")
	}
	return checkName(w.name)
}

// wait returns the actors that are up once the condition holds.
func (w *waiter) wait(ctx context.Context) (httpapi.Actors, error) {
	c, err := w.client()
	if err != nil {
		return httpapi.Actors{}, err
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(ctx, w.timeout)
	defer stop()
	q := httpapi.Query{Name: w.name, State: "all", Sort: "registered"}
	list, err := actorsMeant(ctx, c, &q)
	if err != nil {
		return list, asking.Explain(err)
	}
	for !w.isDone(&list) {
		poll := longPoll
		if list.Degraded != "" { // No event announces that the registrar has caught up.
			poll = shortPoll
		}
		waiting, stop := context.WithTimeout(ctx, poll+pollGrace)
		next, err := c.Await(waiting, q, list.Index, poll)
		stop()
		switch {
		case err == nil:
			list = next
		case ctx.Err() != nil:
			return list, w.ctxError(ctx, err)
		default:
			if err := w.pauseForRetry(ctx, err); err != nil {
				return list, err
			}
		}
	}
	return list, nil
}

// isDone reports whether the condition holds. It removes actors from list that are not up.
func (w *waiter) isDone(list *httpapi.Actors) bool {
	present := slices.DeleteFunc(slices.Clone(list.Actors), func(r discovery.Record) bool { return r.State == discovery.StateEvicted })
	list.Actors = slices.DeleteFunc(list.Actors, func(r discovery.Record) bool { return r.State != discovery.StateUp })
	list.Total = len(list.Actors)
	if w.until == "gone" {
		// A registrar whose answers may be out of date cannot say that they are gone.
		return len(present) == 0 && list.Degraded == ""
	}
	return len(list.Actors) >= w.count
}

// ctxError returns the error of a wait whose ctx is done, because of the timeout or a signal. err is the error of the
// last query.
func (w *waiter) ctxError(ctx context.Context, err error) error {
	if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return fmt.Errorf("wait: %w", context.Cause(ctx))
	}
	if e, ok := errors.AsType[*httpapi.UnreachableError](err); ok {
		return asking.Explain(e)
	}
	what := fmt.Sprintf("no actor %q is up", w.name)
	switch {
	case w.until == "gone":
		what = fmt.Sprintf("actor %q is not gone", w.name)
	case w.count > 1:
		what = fmt.Sprintf("fewer than %d actors %q are up", w.count, w.name)
	}
	return cli.Errorf(cli.Timeout, "list them with: "+cli.Line("tandem actors --state all", w.name)+"; or give a longer --timeout",
		"%s after %v", what, w.timeout)
}

// pauseForRetry waits for retryDelay and returns nil if err means that no registrar answered. It returns an error if
// err is any other failure, or if ctx is done first.
func (w *waiter) pauseForRetry(ctx context.Context, err error) error {
	_, unreachable := errors.AsType[*httpapi.UnreachableError](err)
	if !unreachable && !errors.Is(err, context.DeadlineExceeded) {
		return asking.Explain(err)
	}
	if sleep.For(ctx, retryDelay) != nil {
		return w.ctxError(ctx, err)
	}
	return nil
}
