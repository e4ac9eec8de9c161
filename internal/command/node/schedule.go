package node

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func scheduleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schedule",
		Short: "Queue runs at regular times",
		Long: `A schedule queues a run at each of its ticks. The cluster keeps it, so each tick fires once,
however many machines serve the work. A schedule that a function declares has the name
POOL/FUNCTION. "tandem cancel --by OWNER" pauses the schedules of that owner.`,
		Example: `  tandem schedule add nightly backup --cron '0 3 * * *' -- --all
  tandem schedule list`,
	}
	cmd.AddCommand(
		addScheduleCommand(),
		listSchedulesCommand(),
		changeScheduleCommand(queue.PauseSchedule, "Keep a schedule from queuing runs", "The runs that it has queued go on."),
		changeScheduleCommand(queue.ResumeSchedule, "Let a paused schedule queue runs again", "It makes up no tick."),
		changeScheduleCommand(queue.RunSchedule, "Queue a run of a schedule now, and print its id",
			"The schedule may be paused. The run begins\nwhen the last one has ended. If a run waits already, no second one is queued."),
		changeScheduleCommand(queue.RemoveSchedule, "Remove a schedule",
			"The runs that it has queued go on. A schedule cannot be removed while a\npool is up that declares it."),
	)
	return cmd
}

// withSchedules connects to the cluster, and calls ask.
func withSchedules(cmd *cobra.Command, c *connection, ask func(context.Context, remote.Schedules) error) error {
	return c.withCluster(cmd, "node-schedule", func(ctx context.Context, to remote.Cluster) error { return remote.WithSchedules(ctx, to, ask) })
}

func listSchedulesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the schedules with their next and last runs",
		Long: `List the schedules. NEXT is in the time zone of each. SKIPPED counts the ticks that have
found the last run still open. Standard error says why a schedule queues no runs.`,
		Example: `  tandem schedule list
  tandem schedule list --by alice -o json`,
		Args: cli.Args(),
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	by := cmd.Flags().String("by", "", "only the schedules of this `OWNER` (default: all that you may see)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list := scheduleList{API: cli.API}
		err := withSchedules(cmd, c, func(ctx context.Context, to remote.Schedules) (err error) {
			list.Schedules, err = to.List(ctx, *by)
			return err
		})
		if err != nil {
			return err
		}
		err = out.Print(cmd.OutOrStdout(), list)
		for _, s := range list.Schedules {
			if s.Reason != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), strings.Map(cli.Printable, s.Name+" of "+s.Owner+": "+s.Reason))
			}
		}
		return err
	}
	return cmd
}

func changeScheduleCommand(action queue.ScheduleAction, short, more string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     string(action) + " NAME",
		Short:   short,
		Long:    short + ". " + more,
		Example: "  tandem schedule " + string(action) + " nightly",
		Args:    cli.Args("NAME"),
	}
	c, out := addConnection(cmd), cli.AddOutput(cmd)
	by := cmd.Flags().String("by", "", "the `OWNER` of the schedule (default: you, or the app that declares it)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return cli.Errorf(cli.Usage, "list the schedules with: tandem schedule list", "NAME is empty")
		}
		return printSchedule(cmd, c, out, action, func(ctx context.Context, to remote.Schedules) (queue.ScheduleState, error) {
			return to.Change(ctx, args[0], *by, action)
		})
	}
	return cmd
}

// printSchedule calls change, which does action, and prints the result.
func printSchedule(cmd *cobra.Command, c *connection, out *cli.Output, action queue.ScheduleAction, change func(context.Context, remote.Schedules) (queue.ScheduleState, error)) error {
	result := changedSchedule{gateway.Schedule{API: cli.API}, action}
	err := withSchedules(cmd, c, func(ctx context.Context, to remote.Schedules) (err error) {
		result.ScheduleState, err = change(ctx, to)
		return err
	})
	if err != nil {
		return err
	}
	return out.Print(cmd.OutOrStdout(), result)
}

// nextTickOf returns the next tick of s in its time zone.
func nextTickOf(s *queue.ScheduleState) string {
	if s.Paused {
		return "paused"
	}
	zone, err := time.LoadLocation(s.Timezone)
	if err != nil || s.Next.IsZero() {
		return cli.Moment(s.Next)
	}
	return s.Next.In(zone).Format(time.RFC3339)
}

// A changedSchedule is a schedule after an action, with the methods that package cli needs to print it.
type changedSchedule struct {
	gateway.Schedule
	action queue.ScheduleAction
}

// Table has one line.
func (s changedSchedule) Table() cli.Table {
	line := "schedule " + s.Name
	switch {
	case s.action == queue.RunSchedule:
		line = s.LastRun.String()
	case s.action == queue.RemoveSchedule:
		line += " is removed"
	case s.Paused:
		line += " is paused"
	default:
		line += " runs next at " + nextTickOf(&s.ScheduleState)
	}
	return cli.Table{Text: []string{line}}
}

// Names returns the name of the schedule.
func (s changedSchedule) Names() iter.Seq[string] { return cli.One(s.Name) }

// A scheduleList is a list of schedules, with the methods that package cli needs to print it.
type scheduleList api.Schedules

// Table has a row for each schedule.
func (l scheduleList) Table() cli.Table {
	t := cli.Table{Header: []string{"NAME", "OWNER", "CRON", "NEXT", "LAST", "RUN", "STATE", "SKIPPED", "WORK", "TIMEZONE", "OVERLAP"}, Wide: 3}
	for _, s := range l.Schedules {
		run := ""
		if s.LastRun != (identity.UUID{}) {
			run = journal.Short(s.LastRun)
		}
		t.Rows = append(t.Rows, []string{
			s.Name, squeeze(s.Owner), squeeze(s.Cron), nextTickOf(&s), cli.Ago(time.Now(), s.LastAt), run, s.LastState,
			strconv.Itoa(s.Skipped), squeeze(s.Actor + "/" + s.Endpoint), s.Timezone, s.Overlap,
		})
	}
	return t
}

// Names returns the names of the schedules.
func (l scheduleList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, s := range l.Schedules {
			if !yield(s.Name) {
				return
			}
		}
	}
}

// Items returns the schedules.
func (l scheduleList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, s := range l.Schedules {
			if !yield(s) {
				return
			}
		}
	}
}
