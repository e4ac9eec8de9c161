package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/journal"
)

// These are the values of --stdin.
const (
	stdinText = "text"
	stdinJSON = "json"
)

// maxStdin is how many bytes of standard input a program can be given.
const maxStdin = 4 << 20

// execGrace is the CancelGrace of exec's own node. A second Ctrl-C ends every wait at once.
const execGrace = 30 * time.Second

// An execution holds the flags and arguments of exec.
type execution struct {
	*member
	json, stdin    string
	timeout        time.Duration
	errorCode      uint8 // exit code for the command's own failures; if zero, the code of the error
	detach         bool
	kill           bool
	unattendedFlag string // text of --unattended

	actor, endpoint string // endpoint may be empty
	program         bool   // whether the user has given arguments or input for a program
	args            []string
	arg             value.JSON
	in              io.Reader
	out             *bufio.Writer
	notes           chan string // a message for the user while the work goes on; buffers one
	errOut          io.Writer
	merge           bool          // See [pool.ExecArgs].
	exit            pool.Exit     // how the program has ended, if runProgram ran one
	job             identity.UUID // id of the work, once an actor has accepted it
	stack           string        // stack trace that the work reported when it was canceled, if any

	unattended time.Duration // If unattended is not zero, the work is a run, which the fields below describe.
	client     runs.Client
	spec       runs.Spec
	started    journal.Run
}

func execCommand() *cobra.Command {
	e := new(execution)
	cmd := &cobra.Command{
		Use:   "exec ACTOR[/ENDPOINT] [-- ARG...]",
		Short: "Run an endpoint of an actor and print its output",
		Long: `Run an endpoint of an actor and print its output as it arrives: text as lines,
everything else as JSON. The result comes last. If ENDPOINT is not given, it is "run",
or else the endpoint with the actor's name.

Some actors run a program: pools with "protocol: lines". Such a program behaves as if it
ran here. It gets the arguments after --, and standard input with -i. Its output and its
standard error arrive as they are written, byte for byte. Its exit status is that of this
command, and 128+N if signal N has ended it. If both outputs of this command go to the same
place, as after 2>&1, they keep their order.

If this command fails itself, it prints an error, and exits with one of the codes of "node
help exit-codes". A program may use the same numbers. To tell the two apart, choose a code
that the program does not use, like --error-code 125.

With --json or ENDPOINT, -i sends each line of standard input as a message to the endpoint
instead. Without -i, the endpoint finds its input ended.

Ctrl-C cancels the work, wherever it runs, and waits until it has ended. What the work
prints meanwhile still arrives. A second Ctrl-C exits at once. If this command is stopped
with Ctrl-Z for longer than --link-timeout, the work is canceled.

With --unattended, the work is a run: it goes on for that long if this command is killed
or loses its terminal or its connection. With -d, the command prints the id of the run and
returns as soon as the work has begun. See "node runs" and "node attach".`,
		Example: `  node exec echo --json '"hello"'
  node exec thumbnails -- --width 100 /data/cat.jpg
  node exec images/resize --json '{"width": 100}' --timeout 10s
  printf 'b\na\n' | node exec sort -i
  tail -f app.log | node exec logs/filter -i
  node exec -d countdown -- 3600`,
		Args: func(cmd *cobra.Command, args []string) error { return e.withErrorCode(e.parse(cmd, args)) },
		RunE: e.run,
	}
	e.member = addMember(cmd)
	e.addAs(cmd)
	e.grace = execGrace
	cmd.Flags().StringVar(&e.json, "json", "", "argument of the endpoint, as JSON (default: null)")
	cmd.Flags().StringVarP(&e.stdin, "stdin", "i", "", "also send standard input: to a program as it is, else each line as text; with --stdin=json each line is a JSON value")
	cmd.Flags().Lookup("stdin").NoOptDefVal = stdinText
	cmd.Flags().DurationVar(&e.timeout, "timeout", 0, "cancel the work after this time, like 10s (default: never; for a run, 24h)")
	cmd.Flags().BoolVar(&e.kill, "kill", false, "at Ctrl-C or --timeout, kill the processes of the work at once, without time to clean up")
	cmd.Flags().BoolVarP(&e.detach, "detach", "d", false, "start a run, print its id and return")
	cmd.Flags().StringVar(&e.unattendedFlag, "unattended", "", "let the work go on for this `TIME` while nobody is attached, like 30s or forever (default: 0; with -d, forever)")
	cmd.Flags().Uint8Var(&e.errorCode, "error-code", 0, "exit with this `CODE` if this command fails itself, not the program (default: see help exit-codes)")
	return cmd
}

// parse checks the arguments and flags, and fills in e.
func (e *execution) parse(cmd *cobra.Command, args []string) error {
	before := cmd.ArgsLenAtDash()
	// The first -- only marks an actor's name that looks like a flag.
	if before == 0 && len(args) > 0 && strings.HasPrefix(args[0], "-") {
		before = -1
		if i := slices.Index(args, "--"); i > 0 {
			args, before = slices.Delete(slices.Clone(args), i, i+1), i
		}
	}
	e.program = before >= 0
	if !e.program {
		before = len(args)
	}
	switch {
	case before == 0:
		return cli.Errorf(cli.Usage, "usage: "+cmd.UseLine(), "missing ACTOR")
	case before > 1:
		return cli.Errorf(cli.Usage, "put -- before the arguments of a program: node exec "+cli.Quote(args[0])+" -- "+cli.Quote(args[1:]...), "unexpected argument %q", args[1])
	case e.program && e.json != "":
		return cli.Errorf(cli.Usage, "--json is for endpoints, arguments are for programs", "both --json and arguments after --")
	case e.stdin != "" && e.stdin != stdinText && e.stdin != stdinJSON:
		return cli.Errorf(cli.Usage, "use --stdin or --stdin=json", "--stdin=%s: neither text nor json", e.stdin)
	case e.timeout < 0:
		return cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--timeout %v: negative", e.timeout)
	}
	if err := e.parseUnattended(); err != nil {
		return err
	}
	e.actor = args[0]
	if i := strings.LastIndexByte(args[0], '/'); i >= 0 {
		e.actor, e.endpoint = args[0][:i], args[0][i+1:]
		if e.endpoint == "" {
			return cli.Errorf(cli.Usage, "give ACTOR/ENDPOINT, or leave out the slash", "%q: no endpoint after the slash", args[0])
		}
	}
	if err := errors.Join(cli.CheckNames("--as", e.name, e.realm), cli.CheckNames("ACTOR", e.actor, e.realm)); err != nil {
		return err
	}
	if e.stdin == stdinText && e.json == "" && e.endpoint == "" {
		e.program = true
	}
	e.args = args[before:]
	if e.json == "" {
		return nil
	}
	var err error
	if e.arg, err = value.ParseJSON([]byte(e.json)); err != nil {
		return cli.Errorf(cli.Usage, `a JSON string needs its own quotes: --json '"hello"'`, "--json %.100q: %w", e.json, err)
	}
	return nil
}

// argument returns the JSON argument for the endpoint. For a program, it holds the arguments and all of standard input.
func (e *execution) argument(ctx context.Context) (value.JSON, error) {
	if !e.program {
		return e.arg, nil
	}
	for _, a := range e.args {
		if err := checkText(a); err != nil {
			return nil, cli.Errorf(cli.Usage, "put it into a file that the program can read on its node", "argument %.100q: %w", a, err)
		}
	}
	var stdin string
	if e.stdin != "" {
		var err error
		if stdin, err = e.input(ctx); err != nil {
			return nil, err
		}
		e.in = strings.NewReader(stdin) // If the actor refuses the work, the next one gets it, too.
	}
	return json.Marshal(struct {
		Args  []string `json:"args"`
		Stdin string   `json:"stdin,omitempty"`
	}{e.args, stdin})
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
	stderr := newPrinter(cmd.ErrOrStderr())
	defer stderr.close()
	e.in, e.out, e.errOut = cmd.InOrStdin(), bufio.NewWriter(cmd.OutOrStdout()), cmd.ErrOrStderr()
	e.merge = e.shouldMerge(cmd.OutOrStdout(), cmd.ErrOrStderr())
	e.notes = make(chan string, 1)
	done := make(chan error, 1)
	// After a second signal, run returns without waiting for this goroutine.
	go func() { done <- e.withNode(cmd, "node-exec", e.work) }()
	ctx := cmd.Context()
	for signaled := ctx.Done(); ; {
		select {
		case err := <-done:
			if slow, ok := errors.AsType[*cluster.TooSlow](err); ok && ctx.Err() != nil {
				stderr.write(slow.Error() + "\n")
			}
			if remote, ok := errors.AsType[*cluster.RemoteError](err); ok && remote.Stack != "" {
				stderr.write(printable(remote.Stack))
			}
			if e.stack != "" {
				stderr.write(printable(e.stack))
			}
			if err != nil {
				return e.withErrorCode(e.withJob(err))
			}
			return e.withJob(exitStatus(e.errOut, e.actor, e.exit))
		case note := <-e.notes:
			stderr.write(note)
		case <-signaled:
			signaled = nil
			if e.unattended == 0 || !cli.IsHungUp(ctx) {
				stderr.write("canceling (Ctrl-C again to exit at once)\n")
			}
		case <-cli.Abort(ctx):
			if e.unattended > 0 {
				stderr.write("exited; see whether the run has ended with: node runs\n")
			} else {
				stderr.write("exited; the work ends when its node notices\n")
			}
			return context.Cause(ctx)
		}
	}
}

// withJob adds the id of the work to the hint of err.
func (e *execution) withJob(err error) error {
	if err == nil || e.job == (identity.UUID{}) {
		return err
	}
	return cli.WithHint(err, "see how the job ended with: node explain "+journal.Short(e.job))
}

// printable makes text from another node safe for a terminal. It keeps line breaks and tabs, and ends the text with a
// newline.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' {
			return r
		}
		return cli.Printable(r)
	}, strings.TrimRight(text, "\n")) + "\n"
}

// work finds the actor and runs the endpoint.
func (e *execution) work(ctx context.Context, n *cluster.Node) error {
	limited, stop := e.limit(ctx)
	defer stop()
	pauses := watchPauses()
	defer pauses.stop()
	if e.unattended > 0 {
		e.client, limited = runs.Client{Node: n, Kill: e.kill}, n.As(limited, e.name, identity.New())
	}
	explainTimer := time.AfterFunc(time.Second, func() { e.explainWait(n) })
	defer explainTimer.Stop()
	err := e.spread(limited, n, func(ctx context.Context, p *cluster.Portal) error {
		explainTimer.Stop()
		return e.call(ctx, pool.WaitForCleanup(p).OnEnd(func(s cluster.State) { e.recordEnd(p, s) }))
	})
	if e.unattended > 0 {
		if err == nil {
			e.job = e.started.ID
			return e.superviseRun(ctx)
		}
		err = explainRun(err)
	}
	if failure := e.out.Flush(); !errors.Is(err, failure) { // Do not repeat a write error that has ended the work.
		err = errors.Join(err, failure)
	}
	if _, isLost := errors.AsType[*cluster.LinkLost](err); isLost && pauses.longest() >= minLinkTimeout {
		return cli.Errorf(cli.Failed, "for work that should survive Ctrl-Z or a sleeping laptop, add --unattended 1h",
			"%s: the work was canceled, because this command was suspended for %v and its node was taken for lost", e.actor, pauses.longest().Round(time.Second))
	}
	return e.explain(limited, n, err)
}

// limit returns the ctx of the work, which is done when ctx is, or after --timeout.
func (e *execution) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	because := func(cause error) error {
		if e.kill {
			return cluster.Kill(cause)
		}
		return cause
	}
	limited, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, func() { cancel(because(context.Cause(ctx))) })
	release := context.CancelFunc(func() {})
	if e.timeout > 0 {
		limited, release = context.WithTimeoutCause(limited, e.timeout, because(context.DeadlineExceeded))
	}
	return limited, func() { unwatch(); release(); cancel(nil) }
}

// recordEnd records the id and the stack trace of a context with p that has ended, unless p has refused it.
func (e *execution) recordEnd(p *cluster.Portal, s cluster.State) {
	for _, why := range []error{cluster.ErrNoEndpoint, cluster.ErrWrongKind, cluster.ErrBusy, cluster.ErrDraining} {
		if p.Refused(s.Failure, why) {
			return
		}
	}
	if !pool.Denied(p, s.Failure) {
		e.job, e.stack = s.Context, pool.StackOf(s)
	}
}

// input returns all of standard input, for a program.
func (e *execution) input(ctx context.Context) (string, error) {
	var text []byte
	var err error
	read := make(chan struct{})
	go func() { // A read from a terminal cannot be interrupted; it ends with the process.
		text, err = io.ReadAll(io.LimitReader(e.in, maxStdin+1))
		close(read)
	}()
	select {
	case <-read:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	switch {
	case err == nil && len(text) > maxStdin:
		err = fmt.Errorf("more than %d bytes", maxStdin)
	case err == nil:
		err = checkText(string(text))
	}
	if err != nil {
		return "", cli.Errorf(cli.Failed, "put the input into a file that the program can read on its node", "standard input: %w", err)
	}
	return string(text), nil
}

// checkText returns an error unless text is valid UTF-8.
func checkText(text string) error {
	if !utf8.ValidString(text) {
		return errors.New("not valid UTF-8")
	}
	return nil
}

// call runs the endpoint that was named, or the first of the default ones that exists.
func (e *execution) call(ctx context.Context, p *cluster.Portal) (err error) {
	names := []string{e.endpoint}
	if e.endpoint == "" {
		names = []string{"run", e.actor}
	}
	for _, name := range names {
		if e.program || e.json == "" && e.stdin == "" {
			if err = e.runProgram(ctx, p, name); !p.Refused(err, cluster.ErrNoEndpoint) {
				return err
			}
		}
		if err = e.runEndpoint(ctx, p, name); !p.Refused(err, cluster.ErrNoEndpoint) {
			return err
		}
	}
	return err
}

// runEndpoint runs the endpoint of that name.
func (e *execution) runEndpoint(ctx context.Context, p *cluster.Portal, name string) error {
	arg, err := e.argument(ctx)
	if err != nil {
		return err
	}
	if e.unattended > 0 {
		return e.startRun(ctx, p, runs.Spec{Endpoint: name, Arg: arg, NoInput: e.stdin == "" || e.program})
	}
	ret, err := new(invoke.Caller).Run(ctx, p, name, arg, e.stream)
	if err != nil {
		return err
	}
	return e.print(ret)
}

// stream prints the messages of an endpoint, and sends standard input if e says so.
func (e *execution) stream(ctx, reading context.Context, s *invoke.Stream, first value.JSON) error {
	err := e.print(first)
	if err == nil {
		err = e.out.Flush()
	}
	if err != nil {
		return err
	}
	reading, stop := context.WithCancelCause(reading)
	defer stop(nil)
	feed(ctx, stop, s, e.stdin != "" && !e.program, func() error {
		return e.send(func(v value.JSON) error { return s.Send(ctx, v) })
	})
	err = invoke.Copy(reading, s, func(v value.JSON) error {
		if err := e.print(v); err != nil || s.State().Unread > 0 {
			return err
		}
		return e.out.Flush()
	})
	if reading.Err() != nil {
		return context.Cause(reading)
	}
	return err
}

// send sends each line of standard input.
func (e *execution) send(to func(value.JSON) error) error {
	for in := bufio.NewReader(e.in); ; {
		line, err := in.ReadString('\n')
		if line == "" && err != nil {
			if !errors.Is(err, io.EOF) {
				return fmt.Errorf("standard input: %w", err)
			}
			return nil
		}
		v := value.Text(strings.TrimSuffix(line, "\n"))
		hint := "send bytes as base64, or have the endpoint read a file"
		if err = checkText(line); err == nil && e.stdin == stdinJSON {
			hint = "with --stdin=json every line is a JSON value"
			v, err = value.ParseJSON([]byte(line))
		}
		if err != nil {
			return cli.Errorf(cli.Usage, hint, "standard input: %.100q: %w", line, err)
		}
		if err := to(v); err != nil {
			return err
		}
	}
}

// print prints a string as it is and other values as JSON. Empty values print nothing.
func (e *execution) print(v value.JSON) error {
	if _, err := e.out.Write(runs.Frame{Kind: runs.Value, Data: v}.Text()); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// explain adds a hint to err, with which the work ended. ctx has the deadline of the
// work.
func (e *execution) explain(ctx context.Context, n *cluster.Node, err error) error {
	bad, isBad := errors.AsType[*cluster.BadMessage](err)
	deadline, limited := ctx.Deadline()
	switch {
	case err == nil:
		return nil
	// Before --timeout has passed, the deadline was the endpoint's own.
	case errors.Is(err, context.DeadlineExceeded) && limited && !time.Now().Before(deadline):
		return cli.Errorf(cli.Timeout, "the work was canceled; give it more time with --timeout", "%s: not done within %v", e.actor, e.timeout)
	case pool.IsNotAllowed(err):
		return cli.Errorf(cli.Permission, "this command uses the name in --as", "%w", err)
	case errors.Is(err, cluster.ErrStarting):
		return cli.Errorf(cli.Failed, "try again in a moment", "%w", err)
	case errors.Is(err, cluster.ErrNoEndpoint):
		return cli.Errorf(cli.NotFound, "name one of its endpoints: "+cli.Line("node exec", e.actor)+"/ENDPOINT", "%w", err)
	case errors.Is(err, cluster.ErrNotFound):
		return cli.Errorf(cli.NotFound, hintNear(context.WithoutCancel(ctx), n, e.actor, "node exec"), "%w", err)
	case errors.Is(err, cluster.ErrBusy):
		return cli.Errorf(cli.Failed, "try again in a moment", "%w", err)
	case isBad && bad.What == "argument", pool.IsBadRequest(err):
		return cli.Errorf(cli.Usage, "give an argument that fits with --json", "%w", err)
	}
	return err
}
