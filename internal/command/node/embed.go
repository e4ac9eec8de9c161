package node

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/identity"
	keydir "github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// An Embedded is node run as a part of another command, which brings the cluster and the keys.
type Embedded struct {
	runner       *runner
	outer, inner *cobra.Command // inner has the flags of node run, and shares some of them with outer.
}

// Hosting is what that command brings.
type Hosting struct {
	Keys, StateDir string
	// SharedDir gets the notes of runs, in place of StateDir. Other nodes may use it, too.
	SharedDir string
	// Flags has values for flags of node run. They stand before variables and the settings file.
	Flags map[string]string
	// GeneratedName is a default of --name that differs at each start, so the notes of runs must not depend on it.
	GeneratedName string
	// HTTPFlag is the name that the flag --http has in the command, if that is another.
	HTTPFlag string
	// Open has further routes for the gateway.
	Open web.Mount
	// Shared gets the routes of the gateway. It may be nil.
	Shared *web.Pending
	// Brought is the operator's certificate from --tls-cert, which the gateway serves besides its own. It may be nil.
	Brought *keydir.Brought
	// Connect is called when the settings are known to be valid. It makes the keys, and returns the URLs for --join.
	Connect func(ctx context.Context, log *slog.Logger) (urls string, err error)
	// Explain may replace the error of a node that cannot join. It may be nil.
	Explain func(error) error
	// Joined is called when the node has joined. isConnected reports whether it has a connection to NATS. It may be nil.
	Joined func(isConnected func() bool)
	// EndsDrain, once closed, makes a draining node cancel its work. It may be nil.
	EndsDrain <-chan struct{}
	// IsTunneled reports whether the connection to NATS leads through a tunnel. It may be nil.
	IsTunneled func() bool
	// Ready is called when the node runs its actors. gateway is the URL of its HTTP API, if it has one.
	Ready func(gateway string) error

	log           *slog.Logger               // If set, it replaces the node's own.
	isSupervised  bool                       // The node belongs to the local cluster of a program.
	hasTelemetry  bool                       // Another node of this process has set up telemetry.
	awaitsWorkers bool                       // Ready waits for all workers, and not only for the first of each pool.
	listening     func(gateway string) error // If set, it is called before the node joins.
}

// hostedFlags are the flags of node run whose values follow from [Hosting].
var hostedFlags = []string{"join", "keys", "state-dir", "realm", "nats-creds", "insecure", "child", "shared-dir"}

// Embed gives cmd the flags of node run, except for those that it has itself, those in without, and those that follow
// from [Hosting]. defaults replaces the defaults of some.
func Embed(cmd *cobra.Command, defaults map[string]string, without ...string) *Embedded {
	e := &Embedded{outer: cmd, inner: new(cobra.Command)}
	e.runner = addRunner(e.inner)
	for flag, value := range defaults {
		_ = cli.SetDefault(e.inner, flag, value) // The values are constants, or any text fits.
	}
	e.inner.Flags().VisitAll(func(f *pflag.Flag) {
		if cmd.Flags().Lookup(f.Name) == nil && !slices.Contains(hostedFlags, f.Name) && !slices.Contains(without, f.Name) {
			cmd.Flags().AddFlag(f)
		}
	})
	return e
}

// EmbedApps is [Embed] for a command whose arguments are apps, and which may also run without a [Hosting] that brings keys.
func EmbedApps(cmd *cobra.Command) *Embedded {
	e := Embed(cmd, nil)
	for _, flag := range accessFlags {
		cmd.Flags().AddFlag(e.inner.Flags().Lookup(flag))
	}
	for _, flag := range overrides {
		cmd.Flags().Lookup(flag).Hidden = false
	}
	return e
}

// accessFlags are the flags that say how to use a cluster that has no server.
var accessFlags = []string{"keys", "realm", "nats-creds", "insecure"}

// SetApps makes the node run these Python apps.
func (e *Embedded) SetApps(names []string) error { return e.setAll("app", names) }

// Apps returns the apps of [Embedded.SetApps] and of --app.
func (e *Embedded) Apps() []string { return e.runner.apps.names }

// HasAccessFlags reports whether the user has given a flag that [Embedded.Run] would override.
func (e *Embedded) HasAccessFlags() bool {
	return slices.ContainsFunc(accessFlags, e.inner.Flags().Changed)
}

// HasAccess is [Embedded.HasAccessFlags], but also counts keys and credentials in variables.
func (e *Embedded) HasAccess() bool {
	return e.HasAccessFlags() || e.runner.keys != "" || e.runner.credentials != ""
}

// NamesCluster reports whether a variable or the settings file names the cluster. A file counts as doing so if it has a
// mistake, or if it is a pipe, which can be read only once.
func (e *Embedded) NamesCluster() bool {
	if isSet := os.Getenv(clusterVar) != ""; isSet || e.runner.file == "" {
		return isSet
	}
	if info, err := os.Stat(e.runner.file); err != nil || !info.Mode().IsRegular() {
		return true
	}
	file, err := new(runner).read(e.runner.file)
	return err != nil || file.Has("cluster")
}

// Name returns the value of --name, once the node has read its settings.
func (e *Embedded) Name() string { return e.runner.name }

// UseKeys replaces [Hosting].Keys. Only Connect may call it.
func (e *Embedded) UseKeys(dir string) { e.runner.keys = dir }

// Cluster returns the value of --join, once the node has read its settings.
func (e *Embedded) Cluster() string { return e.runner.join }

// JoinTimeout returns the value of --join-timeout, once the node has read its settings, and whether the user has set it.
func (e *Embedded) JoinTimeout() (timeout time.Duration, isGiven bool) {
	f := e.inner.Flags().Lookup("join-timeout")
	return e.runner.joinTimeout, f.Changed || f.Value.String() != f.DefValue
}

// ServesNothing reports whether the node has neither a pool nor an actor, once it has read its settings.
func (e *Embedded) ServesNothing() bool { return len(e.runner.pools)+len(e.runner.actors) == 0 }

// setAll gives a flag that may be repeated these values, as if the user had typed them.
func (e *Embedded) setAll(flag string, values []string) error {
	for _, value := range values {
		if err := e.inner.Flags().Set(flag, value); err != nil {
			return err
		}
	}
	return nil
}

// Run runs the node as node run does, until ctx is done.
func (e *Embedded) Run(ctx context.Context, h Hosting) error {
	flags := map[string]string{"join": defaultNATS, "keys": h.Keys, "state-dir": h.StateDir, "realm": identity.DefaultRealm, "nats-creds": "", "insecure": "false"}
	maps.Copy(flags, h.Flags)
	h.Flags = flags
	return e.RunPlain(ctx, nil, h)
}

// RunPlain is [Embedded.Run], but the cluster and its keys come from the settings of the node, with the given defaults.
func (e *Embedded) RunPlain(ctx context.Context, defaults map[string]string, h Hosting) error {
	for flag, value := range defaults {
		if err := cli.SetDefault(e.inner, flag, value); err != nil {
			return err
		}
	}
	for flag, value := range h.Flags {
		if err := e.inner.Flags().Set(flag, value); err != nil {
			return err
		}
	}
	e.runner.hosting = h
	e.inner.SetContext(ctx)
	e.inner.SetErr(e.outer.ErrOrStderr())
	return e.runner.run(e.inner)
}
