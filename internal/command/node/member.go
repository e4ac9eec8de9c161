package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// linkTimeoutVar is the environment variable of the setting limits.link_timeout. Other commands read it, too.
const linkTimeoutVar = "TANDEM_LIMITS_LINK_TIMEOUT"

// A member holds the flags of commands that join a cluster.
type member struct {
	runner.Member
	flags *pflag.FlagSet
}

func addMember(cmd *cobra.Command) *member {
	m := &member{flags: cmd.Flags()}
	addMemberFlags(cmd.Flags(), &m.Member)
	return m
}

// addMemberFlags adds the flags that nodes share with the commands that join a cluster.
func addMemberFlags(flags *pflag.FlagSet, m *runner.Member) {
	defaults := runner.Defaults()
	flags.StringVar(&m.URL, "nats", cmp.Or(usertext.Env(clusterVar), defaults.URL), "URL of the cluster's NATS server; also $TANDEM_CLUSTER")
	flags.Lookup("nats").DefValue = address.Hide(m.URL) // The help must not show a password from the variable.
	flags.StringVar(&m.Realm, "realm", defaults.Realm, "name of the cluster, where several share a NATS server")
	flags.DurationVar(&m.LinkTimeout, "link-timeout", defaults.LinkTimeout, "how long another node may be silent before all work shared with it ends; give both sides the same; also $"+linkTimeoutVar)
	cli.AddKeys(flags, &m.Keys)
	cli.AddCredentials(flags, &m.Credentials)
}

// start joins the cluster.
func (m *member) start(ctx context.Context) (*cluster.Node, error) {
	if err := runner.CheckURL("--"+cli.TypedAs(m.flags, "nats"), m.URL); err != nil {
		return nil, err
	}
	n, err := m.Join(ctx, slog.New(slog.DiscardHandler)) // Its standard error is that of the job.
	return n, fitToProgram(err)
}

// fitToProgram replaces the error about a missing cluster in the program node, which has no logins.
func fitToProgram(err error) error {
	if missing, ok := errors.AsType[*runner.NoClusterError](err); ok && cli.CalledAs() == "" {
		const hint = "start a registrar with: tandem registrar start; or give the address of a running one with --nats or $TANDEM_CLUSTER"
		return cli.Errorf(cli.Unreachable, hint, "%w", missing.Err)
	}
	return err
}

// addAs gives cmd the flag --as.
func (m *member) addAs(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.Name, "as", cli.Me(), "your name, as callees and canceled actors see it; also $TANDEM_AS")
}

// withNode joins the cluster, calls f with the node, and leaves again. service names the command in telemetry.
func (m *member) withNode(cmd *cobra.Command, service string, f func(ctx context.Context, n *cluster.Node) error) (err error) {
	ctx := cmd.Context()
	if text := usertext.Env(linkTimeoutVar); text != "" && !cmd.Flags().Changed("link-timeout") {
		if m.LinkTimeout, err = duration.Parse(text); err != nil {
			return cli.Errorf(cli.Usage, "give a duration, like 10s", "$%s: %w", linkTimeoutVar, err)
		}
	}
	if err := runner.CheckLinkTimeout(m.LinkTimeout); err != nil {
		return err
	}
	defer catchBrokenPipe()()
	shutdown, err := otelsetup.Start(ctx, service, logging.New(cmd.ErrOrStderr(), slog.LevelWarn))
	if err != nil {
		return cli.Errorf(cli.Usage, "check the OTEL_ environment variables, which configure telemetry", "%w", err)
	}
	defer shutdown(ctx)
	// Ignore an address in the variable: it belongs to a node on this host.
	if usertext.Env("TANDEM_DIRECT") == cluster.DirectOff {
		m.Direct = cluster.DirectOff
	}
	n, err := m.start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	return f(ctx, n)
}

// catchBrokenPipe catches SIGPIPE until stop is called. Otherwise a closed output would end the process, and the
// cluster would take that for a crash.
func catchBrokenPipe() (stop func()) {
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	return func() { signal.Stop(pipe) }
}
