package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/batch"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

// each holds the flags of exec that run a job for each line of a list.
type each struct {
	batch.Config
	list        string
	nul, dryRun bool
	halt        string
	columns     columnFlags
}

// eachFlags are the flags that need --each.
var eachFlags = []string{"jobs", "keep-order", "null", "halt", "results", "joblog", "again", "rerun-unknown", "print-skipped", "dry-run"}

func (b *each) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&b.list, "each", "", "run one job for each line of `FILE`; - is standard input (default: one job)")
	f.IntVarP(&b.Jobs, "jobs", "j", 0, "with --each, run at most `N` jobs at once, also with -d (default: as many as keep all workers busy)")
	f.BoolVarP(&b.KeepOrder, "keep-order", "k", false, "with --each, print the outputs in the order of the lines")
	f.BoolVarP(&b.nul, "null", "0", false, "with --each, lines end with a zero byte, as after find -print0")
	f.StringVar(&b.halt, "halt", "never", "with --each, `WHEN` to stop early: now,fail=1 cancels the other jobs, soon,fail=10% lets them finish; also success=N and done=N")
	f.StringVar(&b.Dir, "results", "", "with --each, the `DIR` for the logs and the list of successes (default: one for this command in ~/.local/state/tandem/batches)")
	f.StringVar(&b.Joblog, "joblog", "", "with --each, append a row for each job to `FILE`, as GNU parallel does (default: joblog in --results)")
	f.BoolVar(&b.Again, "again", false, "with --each, also run the jobs that have succeeded before")
	f.BoolVar(&b.RerunUnknown, "rerun-unknown", false, "with --each, also run the jobs whose earlier runs may go on or have succeeded, as on a silent node; they may then run twice")
	f.BoolVar(&b.PrintSkipped, "print-skipped", false, "with --each, also print the outputs of the jobs that have succeeded before, from their logs")
	f.BoolVar(&b.dryRun, "dry-run", false, "with --each, print the jobs that would run, and run none")
	b.columns.addFlags(cmd)
}

// parseEach checks the flags of a batch.
func (e *execution) parseEach(cmd *cobra.Command) (err error) {
	b, given := &e.each, cmd.Flags().Changed
	if !given("each") {
		for _, name := range slices.Concat(eachFlags, columnFlagNames) {
			if given(name) {
				return cli.Errorf(cli.Usage, "add --each FILE; flags for the program go after --", "--%s is only for --each", name)
			}
		}
		return nil
	}
	for _, name := range []string{"keep-order", "halt", "joblog", "print-skipped"} {
		if given(name) && e.job.Detach {
			return cli.Errorf(cli.Usage, "leave out one of them: with -d, the cluster starts the jobs and keeps their logs", "both -d and --%s", name)
		}
	}
	switch {
	case b.list == "":
		return cli.Errorf(cli.Usage, "give the name of a file, or - for standard input", "--each: empty")
	case e.stdin != "":
		return cli.Errorf(cli.Usage, "leave out -i; --each - reads the list from standard input", "the jobs of --each have no standard input")
	case e.job.Unattended > 0 && !e.job.Detach && !e.job.IsTied:
		return cli.Errorf(cli.Usage, "add -d, and wait for the batch with tandem wait", "the jobs of --each are unattended only with -d")
	case b.Jobs < 0 || b.Jobs > batch.MaxJobs:
		return cli.Errorf(cli.Usage, "leave it out to keep all workers busy", "--jobs %d: want a number up to %d", b.Jobs, batch.MaxJobs)
	}
	if b.Halt, err = batch.ParseHalt(b.halt); err != nil {
		return cli.Errorf(cli.Usage, "give a rule like --halt now,fail=1", "--halt %.40q: %w", b.halt, err)
	}
	b.Joblog = strings.TrimPrefix(b.Joblog, "+") // GNU parallel appends only with this mark.
	b.Template = batch.Template{Job: e.job, JSON: e.json}
	return b.parseColumns(cmd)
}

// runEach runs the batch. code is the exit code for its jobs, and err a failure of this command itself.
func (e *execution) runEach(cmd *cobra.Command) (code cli.Code, err error) {
	cfg := e.each.Config
	cfg.Stdout, cfg.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
	cfg.Links = e.links
	if cfg.Items, err = e.each.read(cmd, &cfg.Template); err != nil {
		return cli.OK, err
	}
	if info, err := os.Stat(e.each.list); err == nil {
		cfg.List = info
	} else if in, ok := cmd.InOrStdin().(*os.File); ok {
		cfg.List, _ = in.Stat() // Without it, a list among the files to send counts like the others.
	}
	if cfg.Dir == "" {
		here, _ := os.Getwd() // Relative paths mean other files in another directory.
		if cfg.Dir, err = batch.DefaultDir(&cfg.Template, e.address(cmd), here, filepath.Clean(e.each.list)); err != nil {
			return cli.OK, err
		}
	}
	b, err := batch.New(cfg)
	if err != nil {
		return cli.OK, err
	}
	if e.each.dryRun {
		return cli.OK, e.dryRunBatch(cmd, b)
	}
	err = e.withCluster(cmd, "node-exec", func(ctx context.Context, to remote.Cluster) (err error) {
		to.WorkForParent()
		code, err = b.Run(ctx, to)
		return err
	})
	return code, err
}

// read reads the whole list, so that a bad line is reported before any job runs. t learns the list's columns.
func (b *each) read(cmd *cobra.Command, t *batch.Template) ([]batch.Item, error) {
	in, name := cmd.InOrStdin(), "standard input"
	if b.list != "-" {
		f, err := os.Open(b.list)
		if err != nil {
			return nil, cli.Errorf(cli.Usage, "give a file with a line for each job, or - for standard input", "--each: %w", err)
		}
		defer f.Close()
		in, name = f, b.list
	}
	data, err := remote.ReadAll(cmd.Context(), in, batch.MaxList)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "give a file with a line for each job; for the files of a directory: find DIR -type f | tandem exec --each - ...", "--each: %s: %w", name, err)
	}
	return b.parseList(cmd, t, name, data)
}

// dryRunBatch prints the jobs of b that would run. It asks the cluster only about earlier runs, and also works without it.
func (e *execution) dryRunBatch(cmd *cobra.Command, b *batch.Batch) error {
	err := b.DryRun(cmd.Context(), nil)
	if !errors.Is(err, batch.ErrNeedsCluster) {
		return err
	}
	err = e.withCluster(cmd, "node-exec", b.DryRun)
	if err == nil || cli.CodeOf(err) != cli.Unreachable && cli.CodeOf(err) != cli.Permission {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "note: the cluster cannot be asked, so jobs that were queued earlier are listed, too:", strings.Map(cli.Printable, err.Error()))
	return b.DryRunOffline(cmd.Context())
}
