package registrar

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

const defaultTimeout = 5 * time.Second

func listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [NAME]",
		Aliases: []string{"ls"},
		Short:   "List actors",
		Long: `List the actors that are up, or those in another state with --state. With NAME, list only actors of that name.

With --leases, list the names of singletons and entities instead: which node holds each, and why the last holder lost it.`,
		Example: `  registrar list
  registrar list echo --node node-1 -o json
  registrar list --kind room
  registrar list --state all --sort registered --limit 20 -o wide
  registrar list --leases`,
		Args: cli.OptionalArg("NAME"),
	}
	addListing(cmd)
	return cmd
}

// actorsCommand returns the command of tandem that does the work of list, find and get.
func actorsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "actors [NAME|UUID]",
		Short: "List actors and pools, or find one",
		Long: `List the actors that are up, or those in another state with --state. With NAME, list only
actors of that name, and exit with code 3 if none matches. With UUID, show that actor in
any state. For an actor that is called wait, put -- before NAME.

With --leases, list the names of singletons and entities instead: which node holds each,
and why the last holder lost it.`,
		Example: `  tandem actors
  tandem actors echo --node node-1 -o json
  tandem actors echo --sort registered --limit 1   # the newest one
  tandem actors --kind room
  tandem actors --leases`,
		Args: cli.OptionalArg("NAME"),
	}
	addListing(cmd).finds = true
	cmd.AddCommand(waitCommand())
	return cmd
}

// A listing holds the flags of list.
type listing struct {
	*asker
	query  httpapi.Query
	leases bool
	finds  bool // The argument may be a uuid, and must match an actor.
}

// addListing makes cmd list actors.
func addListing(cmd *cobra.Command) *listing {
	a := addAsker(cmd, defaultTimeout)
	l := &listing{asker: a}
	q, flags := &l.query, cmd.Flags()
	flags.StringVar(&q.Kind, "kind", "", "only the entities of this kind")
	flags.StringVar(&q.Node, "node", "", "only actors on the node with this name or uuid")
	flags.StringVar(&q.Endpoint, "endpoint", "", "only actors with this endpoint")
	flags.StringVar(&q.State, "state", "up", "only actors in this state: up, suspect, evicted or all")
	flags.StringVar(&q.Sort, "sort", "name", "order: name, node, or registered for the newest first")
	flags.IntVar(&q.Limit, "limit", 0, "maximum number of actors; 0 lists all")
	flags.BoolVar(&l.leases, "leases", false, "list who holds the names of singletons and entities")
	cmd.ValidArgsFunction = completeNames(a)
	completeFlag(cmd, "state", cobra.FixedCompletions(states, cobra.ShellCompDirectiveNoFileComp))
	completeFlag(cmd, "sort", cobra.FixedCompletions(sorts, cobra.ShellCompDirectiveNoFileComp))
	completeFlag(cmd, "node", completeNodes(a))
	cmd.RunE = l.run
	return l
}

func (l *listing) run(cmd *cobra.Command, args []string) error {
	ctx, q := cmd.Context(), l.query
	if len(args) > 0 {
		q.Name = args[0]
	}
	if err := checkQuery(q, len(args) > 0); err != nil {
		return err
	}
	if l.leases {
		if i := slices.IndexFunc(actorFlags, cmd.Flags().Changed); i >= 0 {
			return cli.Errorf(cli.Usage, "this flag is for lists of actors", "--leases excludes --%s", actorFlags[i])
		}
		return l.listLeases(ctx, httpapi.LeaseQuery{Name: q.Name, Limit: q.Limit})
	}
	list, err := askFresh(ctx, l.asker, actorsOf(q))
	if err != nil {
		return err
	}
	if l.finds && q.Name != "" && list.Total == 0 {
		return l.findOther(ctx, q.Name)
	}
	if err := l.show(list.Head, actors(list)); err != nil {
		return err
	}
	if more := list.Total - len(list.Actors); more > 0 {
		l.warn("%d more; --limit %d shows all", more, list.Total)
	}
	l.remarkOnLeases(ctx, q.Name)
	return nil
}

// findOther shows the actor whose uuid is text, or says why no actor with that name was listed.
func (l *listing) findOther(ctx context.Context, text string) error {
	if id, ok := parseUUID(text); ok {
		return l.showActor(ctx, id)
	}
	all, err := askFresh(ctx, l.asker, actorsOf(httpapi.Query{Name: text, State: "all"}))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all.Actors, func(r discovery.Record) bool { return r.State == discovery.StateUp }) {
		return cli.Errorf(cli.NotFound, "see all of that name with: tandem actors --state all -- "+cli.Quote(text), "no actor %q matches the flags", text)
	}
	return l.notFound(ctx, text, len(all.Actors), all.Head)
}

// actorFlags are the flags of list that do not apply to leases.
var actorFlags = []string{"kind", "node", "endpoint", "state", "sort"}

// The values of --state and --sort.
var (
	states = []string{"up", "suspect", "evicted", "all"}
	sorts  = []string{"name", "node", "registered"}
)

// checkQuery returns a usage error for invalid flags of list. named reports whether the user gave a NAME.
func checkQuery(q httpapi.Query, named bool) error {
	if !slices.Contains(states, q.State) {
		return cli.Errorf(cli.Usage, "use up, suspect, evicted or all", "--state %q: no such state", q.State)
	}
	if !slices.Contains(sorts, q.Sort) {
		return cli.Errorf(cli.Usage, "use name, node or registered", "--sort %q: no such order", q.Sort)
	}
	if q.Limit < 0 {
		return cli.Errorf(cli.Usage, "give a number of actors, or 0 for all", "--limit %d: negative", q.Limit)
	}
	if named {
		return checkName(q.Name)
	}
	return nil
}

func checkName(name string) error {
	if err := identity.CheckName(name); err != nil {
		return cli.Errorf(cli.Usage, "names are 1 to 255 bytes of printable characters", "%w", err)
	}
	return nil
}

func findCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     "find NAME",
		Short:   "Find the newest actor with a name",
		Long:    "Find the newest actor with that name that is up, or all of them with --all. Exits with code 3 if there is none.",
		Example: "  registrar find echo\n  registrar find echo -o json | jq -r .actor.uuid",
		Args:    cli.Args("NAME"),
	}
	cmd.Flags().BoolVar(&all, "all", false, "list all actors with that name, the newest first")
	a := addAsker(cmd, defaultTimeout)
	cmd.ValidArgsFunction = completeNames(a)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkName(args[0]); err != nil {
			return err
		}
		list, err := askFresh(cmd.Context(), a, actorsOf(httpapi.Query{Name: args[0], State: "all", Sort: "registered"}))
		if err != nil {
			return err
		}
		hidden := len(list.Actors)
		list.Actors = slices.DeleteFunc(list.Actors, func(r discovery.Record) bool { return r.State != discovery.StateUp })
		list.Total = len(list.Actors)
		switch {
		case len(list.Actors) == 0:
			return a.notFound(cmd.Context(), args[0], hidden, list.Head)
		case all:
			return a.show(list.Head, actors(list))
		default:
			return a.show(list.Head, actor{list.Head, list.Actors[0]})
		}
	}
	return cmd
}

// notFound returns the error for a name without an actor that is up, with a suggestion. hidden is the number of
// suspect or evicted actors with that name.
func (a *asker) notFound(ctx context.Context, name string, hidden int, head httpapi.Head) error {
	if a.fresh && head.Degraded != "" {
		return a.reportStale(head.Registrar, fmt.Sprintf("no actor %q is up, but the answer may be out of date: %s", name, head.Degraded))
	}
	because, hint := "", "list all actors with: tandem actors --state all; or wait for it with: "+cli.Line("tandem actors wait", name)
	if head.Degraded != "" {
		because = "; registrar " + head.Registrar + " may be out of date: " + head.Degraded
	}
	if hidden > 0 {
		because = fmt.Sprintf(", but %d with that name are suspect or evicted", hidden) + because
		hint = "see them with: " + cli.Line("tandem actors --state all", name)
	} else if near := cli.Nearest(name, a.names(ctx)); near != "" {
		hint = "did you mean " + cli.Quote(near) + "? or list all actors with: tandem actors --state all"
	}
	return cli.Errorf(cli.NotFound, hint, "no actor %q is up%s", name, because)
}

// maxNames is how many names are compared with a misspelled one.
const maxNames = 10_000

// names returns the names of actors that are up, or none if the registrar is slow.
func (a *asker) names(ctx context.Context) (names []string) {
	ctx, stop := context.WithTimeout(ctx, completionTime)
	defer stop()
	list, err := ask(ctx, a, actorsOf(httpapi.Query{Limit: maxNames}))
	if err != nil {
		return nil // The names are only for suggestions.
	}
	for _, record := range list.Actors {
		names = append(names, actorname.Shown(record.Actor.Name))
	}
	return slices.Compact(names)
}

// actorsOf returns a function for ask that lists the actors that q selects.
func actorsOf(q httpapi.Query) func(context.Context, *httpapi.Client) (httpapi.Actors, error) {
	return func(ctx context.Context, c *httpapi.Client) (httpapi.Actors, error) {
		return actorsMeant(ctx, c, new(q))
	}
}

// actorsMeant lists the actors that q selects. If there are none, q.Name may be as a table shows it. Then it becomes the
// name in the registry.
func actorsMeant(ctx context.Context, c *httpapi.Client, q *httpapi.Query) (httpapi.Actors, error) {
	list, err := c.Actors(ctx, *q)
	other := *q
	other.Name = actorname.Meant(q.Name)
	hasOtherMeaning := q.Name != "" && other.Name != q.Name
	if err != nil || list.Total > 0 || !hasOtherMeaning {
		return list, err
	}
	meant, err := c.Actors(ctx, other)
	if err == nil && (meant.Total > 0 || actorname.IsEntity(q.Name)) {
		list, *q = meant, other
	}
	return list, nil
}

func getCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get UUID",
		Short: "Show one actor, in any state",
		Long:  "Show the actor with that uuid, even if its node is suspect or evicted. Exits with code 3 if there is none.",
		Args:  cli.Args("UUID"),
	}
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, ok := parseUUID(args[0])
		if !ok {
			return cli.Errorf(cli.Usage, "registrar list -o wide shows uuids; registrar find takes names", "%.64q is not a uuid", args[0])
		}
		return a.showActor(cmd.Context(), id)
	}
	return cmd
}

func (a *asker) showActor(ctx context.Context, id identity.UUID) error {
	record, err := askFresh(ctx, a, func(ctx context.Context, c *httpapi.Client) (httpapi.Actor, error) { return c.Actor(ctx, id) })
	if err != nil {
		return err
	}
	return a.show(record.Head, actor(record))
}

// parseUUID parses a uuid in its usual form, with hyphens.
func parseUUID(text string) (id identity.UUID, ok bool) {
	err := id.UnmarshalText([]byte(text))
	return id, err == nil && id.String() == strings.ToLower(text)
}
