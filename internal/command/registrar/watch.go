package registrar

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// A watcher holds the flags of watch and its position in the stream of events.
type watcher struct {
	*asker
	query    httpapi.Query
	from     string
	exec     string
	lastType string // the type of the last event of the current stream, or "" if it had none
}

func watchCommand() *cobra.Command {
	w := new(watcher)
	cmd := &cobra.Command{
		Use:   "watch [NAME]",
		Short: "Print all nodes and actors, then every change, until Ctrl-C",
		Long: `Print all nodes and actors, then every change, until Ctrl-C. With NAME, print
only actors with that name.

Each line is one event. Events of type snapshot show what there is, and
snapshot_end follows the last of them. The first changes after that may be part
of the snapshot already. An event of type reset says that events were missed; a
new snapshot follows.

Each event has an index. With --from, watch continues after that event, without
a snapshot, if the registrar still has what followed. If the connection breaks,
watch tries to reconnect for as long as --timeout says. If --registrar names
several registrars and one stops, the next one takes over, with a reset.

With --exec, events are not printed. Instead, a shell runs the command for each
event, one at a time. The command gets the event as JSON on standard input, and
in the variables $TANDEM_EVENT (the type), $TANDEM_NODE, $TANDEM_ACTOR,
$TANDEM_UUID, $TANDEM_REASON and $TANDEM_INDEX.`,
		Example: `  tandem watch
  tandem watch echo -o jsonl | jq -r .type
  tandem watch --exec 'test "$TANDEM_EVENT" = node_evicted && ./page "$TANDEM_NODE"'`,
		Args: cli.OptionalArg("NAME"),
	}
	flags := cmd.Flags()
	flags.StringVar(&w.query.Node, "node", "", "only the node with this name or uuid, and its actors")
	flags.StringVar(&w.from, "from", "", "continue after this index, taken from an event or a list")
	flags.StringVar(&w.exec, "exec", "", "run this shell command for every event instead of printing it")
	w.asker = addAsker(cmd, defaultTimeout)
	cmd.ValidArgsFunction = completeNames(w.asker)
	completeFlag(cmd, "node", completeNodes(w.asker))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			w.query.Name = args[0]
			if err := checkName(args[0]); err != nil {
				return err
			}
		}
		if w.from != "" && !httpapi.IsIndex(w.from) {
			return cli.Errorf(cli.Usage, "give the index of an event or a list in -o json, like 1f2e3d4c-42", "--from %q: not an index", w.from)
		}
		return w.run(cmd.Context())
	}
	return cmd
}

// run watches until ctx is done or no registrar answers for as long as the timeout.
func (w *watcher) run(ctx context.Context) error {
	c, err := w.client()
	if err != nil {
		return err
	}
	defer c.Close()
	if w.query.Name != "" {
		limited, stop := context.WithTimeout(ctx, completionTime)
		_, _ = actorsMeant(limited, c, &w.query) // The watch reports a registrar that does not answer.
		stop()
	}
	var lastEvent time.Time // when the last stream that delivered events ended
	for {
		w.lastType = ""
		err := c.Watch(ctx, w.query, w.from, w.timeout, func(e httpapi.Event) error { return w.handle(ctx, e) })
		_, ended := errors.AsType[*httpapi.UnreachableError](err)
		silent := w.lastType != "" && errors.Is(err, context.DeadlineExceeded)
		if w.lastType != "" {
			lastEvent = time.Now()
		}
		if !ended && !silent { // Only a broken or silent connection is worth another try.
			return asking.Explain(err)
		}
		isOnlyRegistrarStopping := len(w.addrs) == 1 && w.lastType == httpapi.TypeEnd
		if isOnlyRegistrarStopping || time.Since(lastEvent) > w.timeout || ctx.Err() != nil {
			return asking.Explain(err)
		}
		if w.lastType != "" {
			w.remark("%v; reconnecting", err)
		}
		if err := sleep.For(ctx, retryDelay); err != nil {
			return fmt.Errorf("watch: %w", err)
		}
	}
}

// handle prints an event, or runs the command of --exec for it.
func (w *watcher) handle(ctx context.Context, e httpapi.Event) error {
	w.lastType = e.Type
	if e.Index != "" {
		w.from = e.Index
	}
	switch {
	case e.Type == httpapi.TypeHeartbeat:
		return nil
	case w.exec != "":
		return w.command(ctx, e)
	default:
		return w.out.Next(w.cmd.OutOrStdout(), event(e))
	}
}

// execGrace is how long the command of --exec may take to exit after the watch is stopped.
const execGrace = 3 * time.Second

// command runs the command of --exec. If that fails, the watch goes on.
func (w *watcher) command(ctx context.Context, e httpapi.Event) error {
	text, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("encode event: %w", err)
	}
	cmd := shell(ctx, w.exec)
	cmd.Stdin = bytes.NewReader(append(text, '\n'))
	cmd.Stdout, cmd.Stderr = w.cmd.OutOrStdout(), w.cmd.ErrOrStderr()
	cmd.WaitDelay = execGrace
	cmd.Env = append(os.Environ(), environment(e)...)
	if err := cmd.Run(); err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("watch: %w", context.Cause(ctx))
		}
		fmt.Fprintf(w.cmd.ErrOrStderr(), "note: --exec for %s: %v\n", e.Type, err)
	}
	return nil
}

// environment returns the variables for --exec. Other processes choose names and reasons, so these are passed in
// variables, which the shell does not execute, and without control characters.
func environment(e httpapi.Event) []string {
	node := ""
	actor := ""
	uuid := ""
	if e.Node != nil {
		node, uuid = e.Node.Name, e.Node.UUID.String()
	}
	if e.Actor != nil {
		actor, uuid = e.Actor.Name, e.Actor.UUID.String()
	}
	vars := []string{
		"TANDEM_EVENT=" + e.Type, "TANDEM_NODE=" + node, "TANDEM_ACTOR=" + actor, "TANDEM_UUID=" + uuid,
		"TANDEM_REASON=" + e.Reason, "TANDEM_INDEX=" + e.Index,
	}
	for i, v := range vars {
		vars[i] = strings.Map(cli.Printable, v)
	}
	return vars
}
