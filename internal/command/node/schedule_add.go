package node

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// scheduleFlags holds the flags and arguments of schedule add.
type scheduleFlags struct {
	schedules.Definition
	json            string
	env             []string
	retries         int
	requeue, preset bool
}

func addScheduleCommand() *cobra.Command {
	s := new(scheduleFlags)
	cmd := &cobra.Command{
		Use:   "add NAME ACTOR[/ENDPOINT] --cron EXPRESSION [-- ARG...]",
		Short: "Add a schedule, or replace yours with that name",
		Long: `Add a schedule whose runs do what "tandem exec --queue" would do. If you have one with that
name, it is replaced; if that is paused, it stays so.

The runs of a schedule never overlap. While the last one is open, a tick is skipped. With
--overlap wait, one run waits behind it; with --overlap replace, the new run cancels it.
After an outage of the servers, one missed tick is made up.`,
		Example: `  tandem schedule add nightly backup --cron '0 3 * * *' --timezone Europe/Berlin -- --all
  tandem schedule add news feeds/poll --cron '@every 10m' --json '{"feed": 7}'`,
		Args: s.parse,
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	f := cmd.Flags()
	f.StringVar(&s.Cron, "cron", "", "an `EXPRESSION` of five fields as in a crontab, six with the seconds first, or like @daily or '@every 10m' (required)")
	f.StringVar(&s.Timezone, "timezone", "UTC", "the time `ZONE` of --cron, like Europe/Berlin")
	f.StringVar(&s.Overlap, "overlap", cron.Skip, "the `RULE` for a tick while the last run is open: skip, wait or replace")
	f.StringVar(&s.json, "json", "", "argument of the endpoint, as JSON (default: null)")
	f.StringArrayVar(&s.env, "env", nil, "a variable for the program, as `NAME=VALUE`; may be repeated (default: none)")
	f.StringVar(&s.Timeout, "timeout", "", "cancel each run after this `TIME` (default: as its function says, or 24h)")
	f.BoolVar(&s.AtMostOnce, "at-most-once", false, usageOnce)
	f.BoolVar(&s.preset, "at-least-once", false, usagePreset)
	f.IntVar(&s.retries, "retries", 0, usageRetries)
	f.StringVar(&s.RetryOn, "retry-on", "", usageRetryOn)
	f.StringVar(&s.RetryDelay, "retry-delay", "", "the `TIME` before the first retry (default: 1s)")
	f.BoolVar(&s.requeue, "requeue-on-drain", false, usageRequeue)
	f.StringVar(&s.DeployWait, "deploy-wait", "", usageDeploy)
	f.StringVar(&s.LostAfter, "lost-after", "", "call a run lost if its machine is silent for this `TIME` (default: as its pool or machine says, or 15m)")
	f.StringVar(&s.Unique, "unique", "", "give the runs this unique `TEXT`, so that --overlap applies to any run with it (default: none)")
	f.StringVar(&s.Expires, "expires", "", "end a run that has not begun after this `TIME` (default: none)")
	f.IntVar(&s.Priority, "priority", 0, "runs with a higher `N` begin before your others (default: 0)")
	f.StringVar(&s.Label, "label", "", "a `TEXT` by which tandem runs finds the runs (default: none)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return printSchedule(cmd, c, out, queue.PutSchedule, func(ctx context.Context, to remote.Schedules) (queue.ScheduleState, error) {
			return to.Put(ctx, args[0], &s.Definition)
		})
	}
	return cmd
}

// parse checks the arguments and flags, and completes the definition.
func (s *scheduleFlags) parse(cmd *cobra.Command, args []string) (err error) {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args, s.Args = args[:dash], args[dash:]
	}
	if err := cli.Args("NAME", "ACTOR")(cmd, args); err != nil {
		return err
	}
	if s.Cron == "" {
		return cli.Errorf(cli.Usage, "say when it runs, like --cron '0 3 * * *' or --cron '@every 10m'", "missing --cron")
	}
	s.Actor = args[1]
	if i := strings.LastIndexByte(args[1], '/'); i >= 0 {
		s.Actor, s.Endpoint = args[1][:i], args[1][i+1:]
	}
	if cmd.Flags().Changed("requeue-on-drain") {
		s.RequeueOnDrain = &s.requeue
	}
	if cmd.Flags().Changed("at-least-once") {
		s.AtLeastOnce = &s.preset
	}
	if cmd.Flags().Changed("retries") {
		s.Retries = &s.retries
	}
	if s.Env, err = parseVariables(s.env); err != nil {
		return err
	}
	if texts := slices.Concat(s.Args, slices.Collect(maps.Values(s.Env))); !utf8.ValidString(strings.Join(texts, " ")) {
		return cli.Errorf(cli.Usage, "", "the arguments and variables of a schedule must be UTF-8")
	}
	if s.json != "" {
		arg, err := value.ParseJSON([]byte(s.json))
		if err != nil {
			return cli.Errorf(cli.Usage, `a JSON string needs its own quotes: --json '"hello"'`, "--json %.100q: %w", s.json, err)
		}
		s.Arg = []byte(arg)
	}
	if err := s.Check(args[0]); err != nil {
		return cli.Errorf(cli.Usage, "", "%w", err)
	}
	return nil
}
