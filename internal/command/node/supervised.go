package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

const usageSupervised = "run for a program that owns the cluster: read settings from standard input, print addresses, and end with that program; see docs/commands.md"

// addresses is what a supervised cluster prints when it is ready.
type addresses struct {
	Gateway   string `json:"gateway"`
	Dashboard string `json:"dashboard"`
	Cluster   string `json:"cluster"`
	Owner     string `json:"owner"` // That of requests without a token.
}

// A supervised is a local cluster that belongs to a program. All of its parts run in this process, because that starts
// and stops faster.
type supervised struct {
	*local
	stdout   io.Writer
	output   *scriptLog
	log      *slog.Logger
	settings []byte // JSON
	stopAll  context.CancelCauseFunc

	where    addresses
	starting atomic.Int32 // how many nodes are not ready
}

// supervise runs node local --supervised.
func (l *local) supervise(cmd *cobra.Command) (err error) {
	parent, owner := os.Getppid(), os.Getenv(ownerVar)
	if err := l.isolate(cmd); err != nil {
		return err
	}
	defer catchBrokenPipe()() // The owner may die with the other end of standard error.
	ctx, stop := context.WithCancelCause(context.WithoutCancel(cmd.Context()))
	defer context.AfterFunc(cmd.Context(), func() { stop(errSignaled) })()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop(nil)
	wg.Go(func() { watchParent(ctx, parent, owner, stop) })

	s := &supervised{local: l, stdout: cmd.OutOrStdout(), stopAll: stop}
	if s.settings, err = readOwner(ctx, cmd.InOrStdin(), stop); err != nil {
		return err
	}
	s.output = newScriptLog(cmd.ErrOrStderr())
	defer s.output.close()
	s.log = slog.New(slog.NewJSONHandler(s.output, nil))
	return explainExit(s.run(ctx), s.output.show)
}

// explainExit returns err, which may be nil. If that is about a worker that has ended at its start, explainExit passes the
// worker's last output to show, and returns an error without it. An error is one line, which makes a traceback hard to read.
func explainExit(err error, show func(name, output string)) error {
	start, ok := errors.AsType[*poolset.StartError](err)
	if !ok {
		return err
	}
	exit, ok := errors.AsType[*pool.ExitError](start)
	if !ok || exit.Stderr == "" {
		return err
	}
	show(start.Pool, exit.Stderr)
	last := exit.Stderr[strings.LastIndexByte(exit.Stderr, '\n')+1:]
	return cli.Errorf(cli.Failed, "the output of the worker is above", "pools.%s: a worker ended at its start (%s): %s", start.Pool, exit.Exit, last)
}

// isolate checks the flags of a supervised cluster, and removes the variables that belong to another cluster.
func (l *local) isolate(cmd *cobra.Command) error {
	flags := cmd.Flags()
	usesFile := flags.Changed("config") || l.watchFile
	usesApps := len(l.apps) > 0 || l.watchesCode
	if usesFile || usesApps {
		return cli.Errorf(cli.Usage, "leave out --config, --watch-config, --reload and --app", "--supervised takes its settings from standard input")
	}
	if !flags.Changed("nodes") {
		l.nodes = 1
	}
	if !flags.Changed("keys") {
		l.keys = ""
	}
	foreign := []string{"TANDEM_CONFIG", "TANDEM_USE", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE", "TANDEM_JOB_ID", "TANDEM_JOB_NODE", ownerVar}
	for _, k := range keys {
		if !strings.HasPrefix(k.Name, "limits.") {
			foreign = append(foreign, k.Env())
		}
	}
	for _, variable := range foreign {
		if err := os.Unsetenv(variable); err != nil {
			return err
		}
	}
	if err := l.check(); err != nil {
		return err
	}
	return l.chooseUsers(cmd)
}

// run runs the registrar and the nodes until ctx is done. The registrar stops last, so that the nodes can leave.
func (s *supervised) run(ctx context.Context) error {
	page, shutdown, err := otelsetup.StartPaged(ctx, "node", s.log, s.gateway != "")
	if err != nil {
		return cli.Errorf(cli.Usage, "check the OTEL_ environment variables, which configure telemetry", "%w", err)
	}
	defer shutdown(ctx)
	otelsetup.ReportStart(nil)
	cfg := localRegistrar(daemon.Config{HTTP: s.http, NATSListen: s.nats, Realm: s.realm, Keys: s.keys, StateDir: s.state, Actions: s.actions})
	cfg.OwnUserOnly = s.isOwnUserOnly
	cfg.Logger = s.log
	cfg.Meters = otelsetup.RegistrarMeters()
	isReady := make(chan struct{})
	cfg.Ready = func(r daemon.Ready) error {
		s.where.Dashboard = r.HTTPURL
		s.where.Cluster = r.NATSURL
		close(isReady)
		return nil
	}
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	var failure error
	var wg sync.WaitGroup
	wg.Go(func() {
		failure = explainRegistrar(daemon.Registrar(serving, cfg))
		s.stopAll(runner.ErrStopping)
	})
	select {
	case <-isReady:
		first := s.newNode(0)
		first.Metrics = page
		err = s.runNodes(ctx, first)
	case <-ctx.Done():
	}
	stopServing()
	wg.Wait()
	if errors.Is(failure, context.Canceled) { // It was still starting.
		failure = nil
	}
	return errors.Join(err, failure)
}

// runNodes runs the nodes until all have ended, and returns the first error. The first node has the gateway. The others
// start when that listens, because their workers get its address.
func (s *supervised) runNodes(ctx context.Context, first *Launcher) error {
	s.starting.Store(int32(s.nodes))
	failures := make(chan error, s.nodes)
	var wg sync.WaitGroup
	start := func(n *Launcher) {
		wg.Go(func() {
			err := n.Run(ctx, os.Stderr, runner.Run)
			isCutShort := ctx.Err() != nil && s.starting.Load() > 0
			if err != nil && !isCutShort {
				failures <- err
			}
			if err != nil || n == first {
				s.stopAll(runner.ErrStopping)
			}
		})
	}
	first.HTTP = s.gateway
	first.HTTPFlag = "gateway"
	first.Listening = func(gateway string) error {
		if err := s.export(gateway); err != nil {
			return err
		}
		for i := 1; i < s.nodes; i++ {
			start(s.newNode(i))
		}
		return nil
	}
	start(first)
	wg.Wait()
	close(failures)
	return <-failures
}

// newNode returns the launcher of the node with the index i.
func (s *supervised) newNode(i int) *Launcher {
	n := newLauncher(new(pflag.FlagSet), runner.Defaults())
	n.given = s.settings
	n.poolFlags = s.poolFlags
	n.hasTelemetry = true
	n.Name = nodeName(i)
	n.URL = s.where.Cluster
	n.Realm = s.realm
	n.Keys = s.keys
	n.JoinTimeout = runner.StartTimeout
	n.Ring = ""
	n.DrainGrace = 0
	n.FixCluster()
	n.Fix("name", "join-timeout", "ring", "drain-grace", "http")
	if len(s.origins) > 0 {
		n.Origins = s.origins
		n.Fix("allow-origin")
	}
	if s.lostAfter != 0 {
		n.LostAfter = s.lostAfter
		n.Fix("lost-after")
	}
	n.Notes = runner.Notes{ClusterDir: s.state, IsOff: s.state == ""}
	_ = n.flags.Set(cli.OtherUsersFlag, strconv.FormatBool(!s.isOwnUserOnly)) // The flag takes both values.
	n.HasLocalOwners = true
	n.AwaitsWorkers = true // A short script would interrupt those that still start, which then print a traceback.
	n.Logger = s.log
	n.Ready = s.nodeIsReady
	return n
}

// export makes this cluster the one that workers find, in place of the user's local or saved one.
func (s *supervised) export(gateway string) error {
	s.where.Gateway = gateway
	s.where.Owner = "anyone"
	return errors.Join(os.Setenv(gatewayVar, gateway), os.Setenv(clusterVar, s.where.Cluster), os.Setenv("REGISTRAR_ADDR", s.where.Dashboard))
}

// nodeIsReady prints the addresses when the last node has called it.
func (s *supervised) nodeIsReady(runner.ReadyNode) error {
	if s.starting.Add(-1) > 0 {
		return nil
	}
	s.output.release()
	if err := json.NewEncoder(s.stdout).Encode(s.where); err != nil {
		return fmt.Errorf("print the addresses: %w", err)
	}
	return nil
}
