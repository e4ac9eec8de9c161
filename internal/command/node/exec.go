package node

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// These are the values of --stdin.
const (
	stdinText = "text"
	stdinJSON = "json"
)

// execGrace is the CancelGrace of exec's own node. A second Ctrl-C ends every wait at once.
const execGrace = 30 * time.Second

// An execution holds the flags and arguments of exec.
type execution struct {
	*connection
	each        each
	plan        planFlags
	job         remote.Job
	json, stdin string
	env         []string
	unattended  string
	errorCode   uint8 // exit code for the command's own failures; if zero, the code of the error
}

// execGroups are the sections of the flags in the help of exec.
var execGroups = []cli.FlagGroup{
	{Title: "The job", Flags: []string{"json", "stdin", "logs", "timeout", "kill", "error-code"}},
	{Title: "Runs, which go on without this command", Flags: []string{"detach", "queue", "unattended", "lost-after", "label"}},
	{Title: "The order of queued runs", Flags: []string{"priority", "group", "replace"}},
	{Title: "Retries, which queue the work as a run", Flags: retryFlagNames},
	{Title: "Queued runs that begin later", Flags: laterFlags},
	{Title: "Queued runs that exist only once", Flags: onceFlags},
	{Title: "Variables and files of a program", Flags: []string{"env", "dir", "send", "exclude", "fetch", "into"}},
	{Title: "Batches: one job for each line, which {} stands for", Flags: slices.Concat([]string{"each", "tag"}, eachFlags)},
	{Title: "Columns in the lines of a batch: {1}, {2} or {name}", Flags: []string{"colsep", "csv", "header", "all-rows", "trim", "escape"}},
	{Title: "The cluster", Flags: []string{"use", "nats", "join", "gateway", "as", "token-file", "keys", "nats-creds", "realm", "link-timeout"}},
}

func execCommand() *cobra.Command {
	e := new(execution)
	cmd := &cobra.Command{
		Use:   "exec ACTOR[/ENDPOINT] [-- ARG...]",
		Short: "Run an endpoint of an actor and print its output",
		Long: `Run an endpoint of an actor, or the program of a pool, and print its output as it arrives.
A program gets the arguments after --, and its exit status is that of this command. Ctrl-C
cancels the work, wherever it runs.

Without ENDPOINT, it runs the endpoint "run", or else the one with the actor's name. Text is
printed as lines and other values as JSON, with the result last.

The manual shows how to use it, and goes on to files, batches and runs:
https://github.com/tandem-actors/tandem/blob/main/docs/first-job.md`,
		Example: `  tandem exec echo --json '"hello"'
  tandem exec thumbnails -- --width 100 /data/cat.jpg
  tandem exec images/resize --json '{"width": 100}' --timeout 10s
  printf 'b\na\n' | tandem exec sort -i
  tail -f app.log | tandem exec logs/filter -i
  tandem exec go --send . --fetch cover.out -- test -coverprofile cover.out ./...
  tandem exec -d countdown -- 3600
  tandem exec deploy --group staging --replace -- v1.4.2
  tandem exec -d ocr --at-least-once --delay 5m --unique doc-42 -- 42
  tandem exec -d notify --after-tree 3f2a91c4 --after-any -- 42
  find /data -name '*.log' | tandem exec gzip --each - --send {} --fetch {}.gz -- -9 {}
  tandem exec convert --each photos.csv --csv --header -- {file} -resize {width} {file.}.png
  tandem exec images/resize --each photos.txt --json '{"file": "{}", "width": 100}'`,
		Args: func(cmd *cobra.Command, args []string) error { return e.withErrorCode(e.parse(cmd, args)) },
		RunE: e.run,
	}
	e.connection = addConnection(cmd)
	cli.GroupFlags(cmd, execGroups...)
	e.each.addFlags(cmd)
	e.addFileFlags(cmd)
	e.addOrderFlags(cmd)
	e.addPlanFlags(cmd)
	e.CancelGrace = execGrace
	cmd.Flags().StringVar(&e.json, "json", "", "argument of the endpoint, as JSON (default: null)")
	cmd.Flags().StringVarP(&e.stdin, "stdin", "i", "", "also send standard input: to a program as it is, else each line as text; with --stdin=json each line is a JSON value")
	cmd.Flags().Lookup("stdin").NoOptDefVal = stdinText
	cmd.Flags().BoolVar(&e.job.Logs, "logs", false, "also show what a function prints, on standard error")
	cmd.Flags().DurationVar(&e.job.Timeout, "timeout", 0, "cancel the work after this time, like 10s (default: never; for a run, 24h)")
	cmd.Flags().BoolVar(&e.job.Kill, "kill", false, "at Ctrl-C or --timeout, kill the processes of the work at once, without time to clean up")
	cmd.Flags().BoolVarP(&e.job.Detach, "detach", "d", false, "start a run, print its id and return")
	cmd.Flags().StringVar(&e.unattended, "unattended", "", "let the work go on for this `TIME` while nobody is attached, like 30s or forever (default: 0; with -d, forever)")
	cmd.Flags().String("lost-after", "", "kill the run and call it lost if its machine is silent for this `TIME`, like 5m or never (default: as its pool or machine says; else 15m in a group or if retried when lost)")
	cmd.Flags().BoolVar(&e.job.Queue, "queue", false, "as -d, but return at once: the run waits in the cluster for a worker")
	cmd.Flags().StringVar(&e.job.Label, "label", "", "a `TEXT` by which tandem runs finds the run (default: none)")
	cmd.Flags().Uint8Var(&e.errorCode, "error-code", 0, "exit with this `CODE` if this command fails itself, not the program (default: see help exit-codes)")
	return cmd
}

// parse checks the arguments and flags, and fills in e.
func (e *execution) parse(cmd *cobra.Command, args []string) error {
	args, before, err := e.each.columns.takeHeaderValue(args, cmd.ArgsLenAtDash())
	if err != nil {
		return err
	}
	// The first -- only marks an actor's name that looks like a flag.
	if before == 0 && len(args) > 0 && strings.HasPrefix(args[0], "-") {
		before = -1
		if i := slices.Index(args, "--"); i > 0 {
			args, before = slices.Delete(slices.Clone(args), i, i+1), i
		}
	}
	e.job.Program = before >= 0
	if !e.job.Program {
		before = len(args)
	}
	switch {
	case before == 0:
		return cli.Errorf(cli.Usage, "usage: "+cmd.UseLine(), "missing ACTOR")
	case before > 1:
		return cli.Errorf(cli.Usage, "put -- before the arguments of a program: tandem exec "+cli.Quote(args[0])+" -- "+cli.Verbatim(cli.Quote(args[1:]...)), "unexpected argument %q", args[1])
	case e.job.Program && e.json != "":
		return cli.Errorf(cli.Usage, "--json is for endpoints, arguments are for programs", "both --json and arguments after --")
	case e.stdin != "" && e.stdin != stdinText && e.stdin != stdinJSON:
		return cli.Errorf(cli.Usage, "use --stdin or --stdin=json", "--stdin=%s: neither text nor json", e.stdin)
	case e.job.Timeout < 0:
		return cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--timeout %v: negative", e.job.Timeout)
	}
	e.job.Actor = args[0]
	if i := strings.LastIndexByte(args[0], '/'); i >= 0 {
		e.job.Actor, e.job.Endpoint = args[0][:i], args[0][i+1:]
		if e.job.Endpoint == "" {
			return cli.Errorf(cli.Usage, "give ACTOR/ENDPOINT, or leave out the slash", "%q: no endpoint after the slash", args[0])
		}
	}
	if err := e.parseRun(cmd); err != nil {
		return err
	}
	if e.job.Logs && (e.job.Detach || cmd.Flags().Changed("each")) {
		return cli.Errorf(cli.Usage, "start the work with -d and without --logs; tandem logs then prints what it has printed", "--logs is for one job that this command waits for")
	}
	if err := e.parseFiles(); err != nil {
		return err
	}
	if err := errors.Join(usererr.CheckNames("--as", e.Name, e.Realm), usererr.CheckNames("ACTOR", e.job.Actor, e.Realm)); err != nil {
		return err
	}
	if e.stdin == stdinText && e.json == "" && e.job.Endpoint == "" {
		e.job.Program = true
	}
	e.job.Args = args[before:]
	err = e.parseEach(cmd)
	if err != nil || e.json == "" || e.each.list != "" {
		return err
	}
	if e.job.JSON, err = value.ParseJSON([]byte(e.json)); err != nil {
		return cli.Errorf(cli.Usage, `a JSON string needs its own quotes: --json '"hello"'`, "--json %.100q: %w", e.json, err)
	}
	return nil
}

// parseRun checks the flags of runs, and sets e.job.Unattended.
func (e *execution) parseRun(cmd *cobra.Command) (err error) {
	job := &e.job
	if job.Detach = job.Detach || job.Queue; job.Detach {
		job.Unattended = runs.Forever
	}
	if e.unattended != "" {
		if job.Unattended, err = runs.ParseUnattended(e.unattended); err != nil {
			return cli.Errorf(cli.Usage, "say how long the work may go on while nobody is attached", "--unattended %.40q: %w", e.unattended, err)
		}
	}
	if job.Detach && job.Unattended == 0 {
		return cli.Errorf(cli.Usage, "leave out one of them", "with -d and --unattended 0, the work would end at once")
	}
	if err := e.parsePlan(cmd); err != nil {
		return err
	}
	if err := e.parseOrder(cmd); err != nil {
		return err
	}
	if job.Label != "" && job.Unattended == 0 {
		return cli.Errorf(cli.Usage, "add -d, --queue or --unattended", "--label: only runs have one")
	}
	if err := runopt.CheckLine("label", job.Label); err != nil {
		return cli.Errorf(cli.Usage, "give one short line of text", "--label: %w", err)
	}
	return e.parseLostAfter(cmd)
}

// withErrorCode gives the exit code of --error-code to err, a failure of this command itself.
func (e *execution) withErrorCode(err error) error {
	if err == nil || e.errorCode == 0 {
		return err
	}
	return cli.WithCode(cli.Code(e.errorCode), err)
}

// run runs the work in a goroutine, and reports signals and the outcome. It writes through a printer, so it handles
// signals even while the terminal is stopped.
func (e *execution) run(cmd *cobra.Command, _ []string) error {
	if err := e.findAfter(cmd); err != nil {
		return e.withErrorCode(err)
	}
	stderr := newPrinter(cmd.ErrOrStderr())
	defer stderr.close()
	job := e.job
	job.Stdout = cmd.OutOrStdout()
	job.Stderr = cmd.ErrOrStderr()
	job.Note = stderr.write
	job.Merge, job.Progress = e.shouldMerge(job.Stdout, job.Stderr), terminalOrNil(job.Stderr)
	if e.stdin != "" {
		job.Stdin, job.StdinIsJSON = cmd.InOrStdin(), e.stdin == stdinJSON
	}
	var result remote.Result
	var link string // It leads to work that has failed.
	done := make(chan error, 1)
	go func() { // After a second signal, run returns without waiting for this goroutine.
		if e.each.list != "" {
			code, err := e.runEach(cmd)
			result.Exit.Status = uint8(code)
			done <- err
			return
		}
		e.firstJob = new(job)
		done <- e.withCluster(cmd, "node-exec", func(ctx context.Context, to remote.Cluster) (err error) {
			to.WorkForParent()
			result, link, err = e.execLinked(ctx, to, job)
			return err
		})
	}()
	ctx := cmd.Context()
	for signaled := ctx.Done(); ; {
		select {
		case err := <-done:
			if result.Stack != "" {
				stderr.write(cli.Text(result.Stack))
			}
			if err != nil {
				return cli.WithLink(e.withErrorCode(withJob(err, result.ID)), link)
			}
			return linkFailure(job.Stderr, withJob(remote.ExitStatus(job.Stderr, job.Actor, result.Exit), result.ID), link)
		case <-signaled:
			signaled = nil
			if job.Unattended == 0 || job.IsTied || !cli.IsHungUp(ctx) {
				stderr.write("canceling (Ctrl-C again to exit at once)\n")
			}
		case <-cli.Abort(ctx):
			if job.Unattended > 0 {
				stderr.write(cli.Named("exited; see whether the run has ended with: tandem runs\n"))
			} else {
				stderr.write("exited; the work ends when its node notices\n")
			}
			return context.Cause(ctx)
		}
	}
}

// withJob adds the id of the work to the hint of err.
func withJob(err error, id identity.UUID) error {
	if err == nil || id == (identity.UUID{}) {
		return err
	}
	return cli.WithHint(err, "see how the job ended with: tandem explain "+journal.Short(id))
}

// shouldMerge reports whether the program should write both of its outputs to one pipe, which keeps their
// order. A run stores them merged, so it does that only after an explicit 2>&1.
func (e *execution) shouldMerge(stdout, stderr io.Writer) bool {
	out, outIsFile := stdout.(*os.File)
	errs, errsIsFile := stderr.(*os.File)
	if !outIsFile || !errsIsFile || e.job.Detach {
		return false
	}
	a, err := out.Stat()
	b, failure := errs.Stat()
	if err != nil || failure != nil || !os.SameFile(a, b) {
		return false
	}
	isDevice := a.Mode()&os.ModeCharDevice != 0
	return !isDevice || e.job.Unattended == 0 && term.IsTerminal(int(out.Fd()))
}
