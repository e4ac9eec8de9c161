package node

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	completionTime = time.Second           // how long the shell waits for a cluster
	probePause     = 50 * time.Millisecond // see startUnlessAbsent
	maxCompletions = 100                   // how many jobs, and how many runs, are offered
)

// A source returns words that may begin with typed. A failure only leaves it without any.
type source func(ctx context.Context, to remote.Cluster, typed string) []cobra.Completion

// completion says how the arguments of a command are completed.
type completion struct {
	sources []source
	many    bool                     // whether the command takes several
	rest    cobra.ShellCompDirective // for the arguments after the first, unless many is set
}

// completions has the commands whose arguments come from the cluster.
var completions = map[string]completion{
	"exec":    {sources: []source{actorNames}, rest: cobra.ShellCompDirectiveDefault},
	"cancel":  {sources: []source{jobIDs, actorNames, openBatchIDs}, many: true},
	"explain": {sources: []source{runIDs, jobIDs, batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
	"attach":  {sources: []source{runIDs}, rest: cobra.ShellCompDirectiveNoFileComp},
	"logs":    {sources: []source{runIDs, batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
	"wait":    {sources: []source{runIDs, batchNames}, many: true},
	"retry":   {sources: []source{runIDs}, rest: cobra.ShellCompDirectiveNoFileComp},
	"batch":   {sources: []source{batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},

	"batch pause":  {sources: []source{batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
	"batch resume": {sources: []source{batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
	"batch limit":  {sources: []source{batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
	"batch retry":  {sources: []source{batchNames}, rest: cobra.ShellCompDirectiveNoFileComp},
}

// complete completes the arguments of cmd. It prints nothing if the cluster does not answer.
func (c *connection) complete(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	how, ok := completions[path]
	switch {
	case !ok:
		return nil, cobra.ShellCompDirectiveNoFileComp
	case len(args) > 0 && !how.many:
		return nil, how.rest
	case len(args) > 0: // Only ids can be several.
		how.sources = how.sources[:1]
	}
	ctx, stop := context.WithTimeout(cmd.Context(), completionTime)
	defer stop()
	to, leave, err := c.peek(ctx, cmd)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer leave()
	var all []cobra.Completion
	seen := slices.Clone(args)
	for _, from := range how.sources {
		for _, offer := range from(ctx, to, typed) {
			word, _, _ := strings.Cut(offer, "\t")
			if strings.HasPrefix(word, typed) && !slices.Contains(seen, word) {
				seen = append(seen, word)
				all = append(all, offer)
			}
		}
	}
	return all, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

// peek connects to the cluster without telemetry and logs. The caller must call leave, which does not wait for a
// cluster that has let ctx end.
func (c *connection) peek(ctx context.Context, cmd *cobra.Command) (to remote.Cluster, leave func(), err error) {
	usesGateway, err := c.usesGateway(cmd)
	if err != nil {
		return nil, nil, err
	}
	if usesGateway {
		gw, err := c.client()
		if err != nil {
			return nil, nil, err
		}
		return remote.Through(gw), gw.Close, nil
	}
	c.Direct = cluster.DirectOff
	n, err := c.startUnlessAbsent(ctx)
	if err != nil {
		return nil, nil, err
	}
	return remote.Joined(n), func() {
		defer context.AfterFunc(ctx, n.Abort)()
		_ = n.Close() // The node has run nothing.
	}, nil
}

// startUnlessAbsent joins the cluster. A node keeps trying while connections are refused, so this gives up early if
// nothing listens at any address of --nats.
func (m *member) startUnlessAbsent(ctx context.Context) (*cluster.Node, error) {
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	probe.Go(func() {
		// The pause spares a server that answers a connection without a purpose.
		if sleep.For(ctx, probePause) == nil && !anyListens(ctx, m.URL) {
			stop()
		}
	})
	return m.start(ctx)
}

// anyListens reports whether one of urls, which have commas between them, may accept connections.
func anyListens(ctx context.Context, urls string) bool {
	for text := range strings.SplitSeq(urls, ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Port() == "" { // The node knows more forms.
			return true
		}
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", u.Host); err == nil {
			_ = conn.Close() // Nothing was sent.
			return true
		}
	}
	return false
}

// actorNames offers the names of pools and other actors. A token that may not list them gets those of its runs.
func actorNames(ctx context.Context, to remote.Cluster, _ string) []cobra.Completion {
	names, err := to.Names(ctx)
	if err != nil {
		list, _ := to.List(ctx, journal.RunQuery{Limit: maxCompletions})
		for _, r := range list.Runs {
			names = append(names, r.Actor.Name)
		}
	}
	return cli.CompleteWith(names)
}

// jobIDs offers the ids of what runs and waits.
func jobIDs(ctx context.Context, to remote.Cluster, typed string) (ids []cobra.Completion) {
	list, _ := to.Jobs(ctx, listing.Query{Limit: maxCompletions})
	for _, j := range list.Jobs {
		if j.ID != (identity.UUID{}) {
			ids = append(ids, completeID(j.ID, typed, j.Actor, j.State))
		}
	}
	return ids
}

// runIDs offers the ids of the newest runs.
func runIDs(ctx context.Context, to remote.Cluster, typed string) (ids []cobra.Completion) {
	list, _ := to.List(ctx, journal.RunQuery{Limit: maxCompletions})
	for _, r := range list.Runs {
		ids = append(ids, completeID(r.ID, typed, r.Actor.Name, r.State))
	}
	return ids
}

// batchNames offers the batches and the labels of the newest runs.
func batchNames(ctx context.Context, to remote.Cluster, typed string) (words []cobra.Completion) {
	list, _ := to.List(ctx, journal.RunQuery{Limit: maxCompletions})
	for _, r := range list.Runs {
		if r.Batch != (identity.UUID{}) {
			words = append(words, completeID(r.Batch, typed, "batch", r.Actor.Name))
		}
		if r.Label != "" {
			words = append(words, cli.CompleteWith([]string{r.Label})...)
		}
	}
	return words
}

// openBatchIDs offers the batches of the newest runs that have not ended.
func openBatchIDs(ctx context.Context, to remote.Cluster, typed string) (ids []cobra.Completion) {
	list, _ := to.List(ctx, journal.RunQuery{Active: true, Limit: maxCompletions})
	for _, r := range list.Runs {
		if r.Batch != (identity.UUID{}) {
			ids = append(ids, completeID(r.Batch, typed, "batch", r.Actor.Name))
		}
	}
	return ids
}

// completeID returns id as tables show it, or all of it if the user has begun to type that. about describes it.
func completeID(id identity.UUID, typed string, about ...string) cobra.Completion {
	word := journal.Short(id)
	if !strings.HasPrefix(word, typed) {
		word = id.String()
	}
	return cobra.CompletionWithDesc(word, strings.Join(cli.CompleteWith(about), ", "))
}
