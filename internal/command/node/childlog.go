package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// A childLog receives the log of a child process, one line per Write. It prints what the registrar's events lack:
// canceled contexts, output of workers, why workers were stopped, warnings and errors.
type childLog struct {
	name string
	out  *printer

	isUp    atomic.Bool // whether the child has started
	failure cli.Error   // why it did not start; valid once it has ended
}

// A record is a line of a child's log.
type record struct {
	Level, Msg                                           string
	Actor, Endpoint, Canceller, Reason, Peer, Why, Error string
	Pool, Line                                           string // the pool of a worker, and a line of its output
	// what takes too long to end, and the file with its stacks
	Of, Stacks string
	Schedule   string
	Text       string // a message of the broker
}

// Write prints one line of the log, or nothing. It never fails.
func (c *childLog) Write(line []byte) (int, error) {
	var r record
	if json.Unmarshal(line, &r) != nil {
		if c.isUp.Load() || !c.takeFailure(strings.TrimSpace(string(line))) {
			c.out.event(c.name, strings.TrimRight(string(line), "\n"))
		}
		return len(line), nil
	}
	if r.Msg == msgReloadFailed {
		c.out.reloadFailure(c.name, r.Reason, r.Error)
		return len(line), nil
	}
	for _, field := range []*string{&r.Actor, &r.Endpoint, &r.Canceller, &r.Reason, &r.Peer, &r.Why, &r.Error, &r.Pool, &r.Of, &r.Schedule, &r.Text} {
		*field = shownText(*field)
	}
	r.Actor, r.Pool = shownName(r.Actor), shownName(r.Pool)
	switch {
	case r.Msg == "worker output":
		c.out.event(c.name, r.Pool+" | "+r.Line)
	case r.Level != "INFO" && r.Level != "DEBUG", r.Msg == "context canceled", r.Msg == "worker stopped",
		r.Msg == poolset.MsgLoading, r.Msg == poolset.MsgLoaded, r.Msg == msgReloaded, r.Msg == msgCodeChanged:
		c.out.event(c.name, r.String())
	}
	return len(line), nil
}

// takeFailure keeps line, and returns true, if it is part of the error with which the
// child ends.
func (c *childLog) takeFailure(line string) bool {
	what, isError := strings.CutPrefix(line, "error: ")
	hint, isHint := strings.CutPrefix(line, "hint: ")
	switch {
	case isError:
		c.failure = cli.Error{Code: cli.Failed, Err: errors.New(what)}
	case isHint:
		c.failure.Hint = cli.Verbatim(hint) // The child has named the commands in it.
	}
	return isError || isHint
}

// explain returns why the child did not start: its own error if it printed one, else
// how it ended.
func (c *childLog) explain(ctx context.Context, child *process.Reexec) error {
	select {
	case <-child.Done():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if c.failure.Err == nil {
		return fmt.Errorf("it ended before it was ready: %v", child.Exit())
	}
	return &c.failure
}

// joinParent makes this process a child of node local: it ends with its parent, and its hints have the name by which the
// user has called the parent. The child must call answer when it is ready.
func joinParent() (answer func([]byte) error, err error) {
	name, answer, err := process.Task()
	if err == nil {
		cli.Rename(string(name))
	}
	return answer, err
}

// answerWith returns a function that reports to the parent process that this one is ready. It sends its argument, which
// has the addresses of this process, as JSON.
func answerWith[T any](answer func([]byte) error) func(T) error {
	return func(where T) error {
		text, err := json.Marshal(where)
		if err != nil {
			return err
		}
		return answer(text)
	}
}

// String returns the record as one line for people.
func (r record) String() string {
	text := r.Msg
	who := cmp.Or(r.Actor, r.Pool, r.Of, r.Schedule) // The name of a key's actor includes its pool.
	if who == "" {
		who, r.Peer = r.Peer, ""
	}
	if who != "" {
		text += "  " + who
	}
	if r.Endpoint != "" {
		text += "/" + r.Endpoint
	}
	if r.Peer != "" {
		text += "  " + r.Peer
	}
	if r.Canceller != "" {
		text += "  by " + r.Canceller
	}
	why := slices.DeleteFunc([]string{text, r.Reason, r.Why, r.Error, r.Text, r.Stacks}, func(s string) bool { return s == "" })
	return strings.Join(why, ": ")
}

// registrarCommand returns the hidden command that node local runs as its registrar.
func registrarCommand() *cobra.Command {
	var cfg daemon.Config
	cmd := &cobra.Command{
		Use:    localRegistrarName,
		Hidden: true,
		Args:   cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := joinParent()
			if err != nil {
				return err
			}
			cfg.Ready = answerWith[daemon.Ready](answer)
			cfg.Logger = logging.New(cmd.ErrOrStderr(), 0)
			// The registrar has metrics, and its queue and dashboard add spans to the traces of cancels.
			flush := otelsetup.StartBeside(cmd.Context(), "registrar")
			defer flush(cmd.Context())
			cfg.Meters = otelsetup.RegistrarMeters()
			return explainRegistrar(daemon.Registrar(cmd.Context(), localRegistrar(cfg)))
		},
	}
	cmd.Flags().StringVar(&cfg.StateDir, "state-dir", "", "")
	cmd.Flags().StringVar(&cfg.HTTP, "http", "", "")
	cmd.Flags().StringVar(&cfg.NATSListen, "nats-listen", "", "")
	cmd.Flags().StringVar(&cfg.Realm, "realm", "", "")
	cmd.Flags().StringVar(&cfg.Keys, "keys", "", "")
	cmd.Flags().BoolVar(&cfg.OwnUserOnly, ownUserFlag, false, "")
	cmd.Flags().BoolVar(&cfg.Actions, "dashboard-actions", false, "")
	return cmd
}

// localRegistrar completes cfg, which has the values of flags, for the registrar of a local cluster.
func localRegistrar(cfg daemon.Config) daemon.Config {
	cfg.Name = "local"
	cfg.Gossip = anyPort
	cfg.StopGrace = registrarStop
	// On a fixed port, nodes of an earlier cluster may come back with their leases.
	cfg.Fresh = strings.HasSuffix(cfg.NATSListen, ":0")
	cfg.Version = cli.ReadVersion().Version
	cfg.TraceURL = usertext.Env("TANDEM_TRACE_URL")
	return cfg
}

// explainRegistrar adds a hint to err, which may be nil, from the registrar of a local cluster.
func explainRegistrar(err error) error {
	if taken, ok := errors.AsType[*daemon.ListenError](err); ok {
		return cli.Errorf(cli.Failed, "is another cluster running? leave out --http and --nats-listen to use free ports", "%w", taken)
	}
	if errors.As(err, new(*daemon.StateError)) {
		return cli.Errorf(cli.Failed, "give --state-dir a directory that you can write to, and that no other cluster uses", "%w", err)
	}
	return err
}

// ownUserFlag is the flag with which a local cluster tells its registrar to refuse other users.
const ownUserFlag = "own-user-only"
