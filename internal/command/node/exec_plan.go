package node

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// These are the names of the planFlags.
var (
	retryFlagNames = []string{"at-most-once", "at-least-once", "retries", "retry-on", "retry-delay", "requeue-on-drain", "deploy-wait"}
	laterFlags     = []string{"delay", "at", "expires", "after", "after-tree", "after-any"}
	onceFlags      = []string{"unique", "unique-while", "id"}
)

const (
	usageOnce    = "the job is not safe to repeat: do not start it again after a drain or a crash"
	usagePreset  = "retry the run after errors, too, 25 times, and a minute after its machine has fallen silent; other flags override its values"
	usageRetries = "try a run again after an error or a crash, up to `N` times; 0 is --at-most-once (default: as its function says, or 3 for crashes only)"
	usageRetryOn = "repeat the run only after these `ENDS`: error, timeout, drained, lost (default: as its function says, or error,drained,lost)"
	usageRequeue = "queue the run again after a drain without using up a retry, whatever other flags say; queued work does by default"
	usageDeploy  = "wait this `TIME` for a machine whose code can take the run (default: as its function says, or 1h; 0s for a call)"
	hintLocal    = "a local time works, too, like '2030-01-31 18:00'"
)

// optionHints has a hint for each flag that [runopt.Options.Set] can refuse.
var optionHints = map[string]string{
	"retries":      "say how many attempts may follow the first",
	"retry-on":     "write it like --retry-on error,timeout,drained,lost",
	"retry-delay":  "say how long the first retry waits",
	"deploy-wait":  "say how long a deploy may take",
	"delay":        "say how long the run waits; --at takes a time",
	"at":           hintLocal + "; --delay takes a duration",
	"expires":      hintLocal,
	"unique-while": "write it like --unique-while waiting",
	"lost-after":   "say how long the machine of the run may be silent",
}

// setOptions parses those of the named flags that are given.
func setOptions(cmd *cobra.Command, o *runopt.Options, names ...string) error {
	for _, name := range names {
		flag := cmd.Flags().Lookup(name)
		if !flag.Changed {
			continue
		}
		given := flag.Value.String()
		text := given
		if name == "at" || name == "expires" {
			text = withZone(given)
		}
		if err := o.Set(name, text); err != nil {
			return cli.Errorf(cli.Usage, optionHints[name], "--%s %.40q: %w", name, given, err)
		}
	}
	return nil
}

// planFlags hold those flags of a queued run that are not parsed by their names.
type planFlags struct {
	after, afterTree []string
	afterIDs         []identity.UUID // Their values; zero where that is no whole id.
	id               string
}

func (e *execution) addPlanFlags(cmd *cobra.Command) {
	p, f := &e.plan, cmd.Flags()
	f.Bool("at-most-once", false, usageOnce)
	f.Bool("at-least-once", false, usagePreset)
	f.String("retries", "", usageRetries)
	f.String("retry-on", "", usageRetryOn)
	f.String("retry-delay", "", "the `TIME` before the first retry; later pauses are longer (default: as its function says, or 1s)")
	f.String("deploy-wait", "", usageDeploy)
	f.Bool("requeue-on-drain", false, usageRequeue)
	f.String("delay", "", "let the run wait for this `TIME`, like 30s or 2d (default: 0)")
	f.String("at", "", "let the run wait until this `TIME`, like '2030-01-31 18:00' here, or 2030-01-31T18:00:00Z (default: now)")
	f.String("expires", "", "end the run if it has not begun by this `TIME`: a duration from now, or a time as for --at (default: none)")
	f.StringArrayVar(&p.after, "after", nil, "begin when the run or batch with this `ID` has succeeded; any other end cancels the run; repeat it for several runs (default: none)")
	f.StringArrayVar(&p.afterTree, "after-tree", nil, "as --after, but also wait for all descendants of the run with this `ID` (default: none)")
	f.BoolVar(&e.job.AfterAny, "after-any", false, "with --after or --after-tree, begin after any end; a program reads it in $TANDEM_AFTER_STATE")
	f.StringVar(&e.job.Unique, "unique", "", "if one of your runs with this `TEXT` has not ended and is not canceled, use that run and queue nothing (default: none)")
	f.String("unique-while", "", "the `STATE` in which --unique uses a run: open, or waiting, so that one more follows a run that works (default: open)")
	f.StringVar(&p.id, "id", "", "give the run this `UUID`; the same command then gets the same run (default: a new one)")
}

// parsePlan checks the flags of addPlanFlags, and sets e.job.Options and e.job.ChosenID.
func (e *execution) parsePlan(cmd *cobra.Command) error {
	plan, given := &e.job.Options, cmd.Flags().Changed
	if given("delay") && given("at") {
		return cli.Errorf(cli.Usage, "leave out one of them", "both --delay and --at")
	}
	if err := setOptions(cmd, plan, runopt.PlanNames...); err != nil {
		return err
	}
	if err := e.plan.parseAfter(cmd, plan); err != nil {
		return err
	}
	if err := e.parseOnce(cmd); err != nil {
		return err
	}
	repeats := plan.Policy()
	asksForRepeats := repeats.AtLeastOnce || repeats.RequeueOnDrain || repeats.Retries > 0
	switch {
	case plan.AtMostOnce && asksForRepeats:
		return cli.Errorf(cli.Usage, "leave out one of them", "--at-most-once forbids a second attempt, but --at-least-once, --retries or --requeue-on-drain asks for one")
	case given("unique-while") && plan.Unique == "":
		return cli.Errorf(cli.Usage, "give a text, like --unique doc-42", "--unique-while without --unique")
	case given("each") && given("delay") && !e.job.Detach:
		return cli.Errorf(cli.Usage, "add -d, or use --at", "without -d, --each queues its jobs one by one, so their delays would add up")
	case e.stdin != "" && repeats.AtLeastOnce:
		return cli.Errorf(cli.Usage, "leave out one of them: the cluster keeps no input for a second attempt", "both -i and --at-least-once")
	case e.stdin != "" && repeats.RequeueOnDrain:
		return cli.Errorf(cli.Usage, "leave out one of them: the cluster keeps no input for a second attempt", "both -i and --requeue-on-drain")
	case e.stdin != "" && repeats.Retries > 0:
		return cli.Errorf(cli.Usage, "leave out one of them: the cluster keeps no input for a second attempt", "both -i and --retries")
	}
	return nil
}

// withZone returns a local time in the format of RFC 3339, and any other text as it is.
func withZone(text string) string {
	if t, ok := parseMoment(text, time.Local); ok {
		return t.Format(time.RFC3339Nano)
	}
	return text
}

// parseAfter reads --after, --after-tree and --after-any. It leaves the last digits of an id to findAfter.
func (p *planFlags) parseAfter(cmd *cobra.Command, plan *runopt.Options) error {
	plan.AfterTree = cmd.Flags().Changed("after-tree")
	switch n := len(p.after) + len(p.afterTree); {
	case n == 0 && plan.AfterAny:
		return cli.Errorf(cli.Usage, "add --after ID or --after-tree ID", "--after-any needs something to wait for")
	case n == 0:
		return nil
	case n > 1 && plan.AfterTree:
		return cli.Errorf(cli.Usage, "to wait for many runs, repeat --after", "a run takes only one --after-tree, and then no --after")
	}
	for _, text := range slices.Concat(p.after, p.afterTree) {
		if !journal.IsID(text) {
			return notARun(text)
		}
		var id identity.UUID
		if id.UnmarshalText([]byte(text)) != nil {
			id = identity.UUID{}
		}
		p.afterIDs = append(p.afterIDs, id)
	}
	plan.SetAfter(p.afterIDs)
	return nil
}

// findAfter asks the cluster for the whole ids of --after or --after-tree, where the user has given only the last digits.
func (e *execution) findAfter(cmd *cobra.Command) error {
	p := &e.plan
	if !slices.Contains(p.afterIDs, identity.UUID{}) || e.each.dryRun {
		return nil
	}
	return e.withCluster(cmd, "node-exec", func(ctx context.Context, to remote.Cluster) (err error) {
		for i, text := range slices.Concat(p.after, p.afterTree) {
			if err == nil && p.afterIDs[i] == (identity.UUID{}) {
				p.afterIDs[i], err = remote.WholeID(ctx, to, text)
			}
		}
		e.job.SetAfter(p.afterIDs)
		e.each.Job.SetAfter(p.afterIDs)
		return err
	})
}

// parseOnce checks --unique, and reads --id.
func (e *execution) parseOnce(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	for _, name := range onceFlags {
		switch {
		case given(name) && given("each"):
			return cli.Errorf(cli.Usage, "leave out --"+name+": a repeated --each skips the lines that have a run", "both --each and --%s", name)
		case given(name) && e.stdin != "":
			return cli.Errorf(cli.Usage, "leave out one of them: the run may exist, with input of its own", "both -i and --%s", name)
		}
	}
	if e.job.Unique == "" && given("unique") { // A script's variable is not set.
		return cli.Errorf(cli.Usage, "give a text, like --unique doc-42", "--unique: empty")
	}
	if err := runopt.CheckUnique(e.job.Unique); err != nil {
		return cli.Errorf(cli.Usage, "give one short line of text", "--unique: %w", err)
	}
	if !given("id") {
		return nil
	}
	id, err := queue.ParseID(e.plan.id)
	if err != nil {
		return cli.Errorf(cli.Usage, "make one with uuidgen", "--id %.40q: %w", e.plan.id, err)
	}
	e.job.ChosenID = id
	return nil
}
