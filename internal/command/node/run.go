package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/memlimit"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/otelsetup"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/transport"
)

// actors holds the actors that are built into this binary. A node runs the ones that --actor names.
var actors = map[string]func() cluster.Endpoint{
	echo.Name:   echo.Endpoint,
	search.Name: search.Endpoint,
}

const (
	startTimeout = 15 * time.Second // how long a node or a child of node local may take to be ready
	maxLimit     = 1 << 20          // highest value of the flags that limit a count, such as --max-tasks
)

const usagePool = "run a pool that starts a program for each job, given as `NAME=COMMAND`; it may be repeated"

// A runner holds the settings of node run.
type runner struct {
	*member
	file     string // path of the settings file
	watch    bool   // whether a change of that file causes a reload
	isEmpty  bool   // whether that file has no settings
	actors   []string
	http     string
	origins  []string
	memory   pool.Bytes    // memory for the bodies of HTTP requests
	drain    time.Duration // how long running work may continue after SIGTERM
	insecure bool
	child    bool                   // whether node local has started this process
	ready    func(childReady) error // tells node local that this child is ready
	systemd  drain.Systemd
	level    slog.Level
	pools    poolset.Configs
	tools    mcptool.Set

	poolFlags []string
	apps      apps
	announcer apptools.Announcer
	given     []byte  // settings as JSON, in place of the file
	hosting   Hosting // zero unless the node is [Embedded]

	watchesCode bool                        // whether a change of the workers' code causes a reload
	hold        func(context.Context) error // waits for such a reload; nil without watchesCode

	values large.Carrier // of the gateways and pools

	isOwnUserOnly bool // whether the gateway refuses the other users of this machine

	runSettings

	ownerRequests, ownerRuns int // zero means no limit
	ownerMemory              pool.Bytes
}

// SettingsHelp is the help about the settings and signals of a node.
const SettingsHelp = `Settings not given as flags come from the environment (such as $TANDEM_HTTP), then
from the file that --config names. "tandem config" lists all settings, with their names
in the file and where each value comes from.

SIGUSR1 reloads the pools and tools from that file, and so does --watch-config when the
file changes. New workers start, and old ones finish their jobs. SIGUSR2 also replaces
the workers of unchanged pools, except for entities whose code is known to be the same.
The log says "settings reloaded" or "reload failed".

SIGTERM drains the node: /readyz fails, new work goes to other nodes, requests that
wait for a worker are refused, and running work may finish within --drain-grace. Then
the node cancels what still runs, tells the callers why, and leaves the cluster.
SIGINT (Ctrl-C), SIGHUP or a second signal skips the drain. One more signal ends the
process at once. "tandem drain NAME" drains a node from another machine.`

func runCommand() *cobra.Command {
	var r *runner
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a node until Ctrl-C",
		Long: `Run a node and join it to a cluster. The node runs the actors that --actor names
and the pools of --pool, --app and the settings file. With --http it also serves an HTTP
API, for programs in any language:

  curl http://127.0.0.1:8080/v1/actors/echo/echo -d '"hello"'

/openapi.json describes that API. /livez and /readyz are health checks, /metrics is
for Prometheus. /mcp offers the tools in the settings file to agents.

` + SettingsHelp,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return r.run(cmd) },
	}
	r = addRunner(cmd)
	cmd.Flags().BoolVar(&r.isOwnUserOnly, ownUserFlag, false, "given by tandem local")
	_ = cmd.Flags().MarkHidden(ownUserFlag) // It fails only if there is no such flag.
	return cmd
}

// addRunner adds the flags of node run to cmd.
func addRunner(cmd *cobra.Command) *runner {
	r := &runner{member: addMember(cmd)}
	known := strings.Join(slices.Sorted(maps.Keys(actors)), ", ")
	cmd.Flags().StringVar(&r.file, "config", os.Getenv("TANDEM_CONFIG"), "settings file in YAML; also $TANDEM_CONFIG (default: none)")
	cmd.Flags().StringArrayVar(&r.poolFlags, "pool", nil, usagePool)
	r.apps.addFlags(cmd)
	cmd.Flags().BoolVar(&r.watch, "watch-config", false, usageWatch)
	cmd.Flags().BoolVar(&r.watchesCode, "reload", false, usageReload)
	cmd.Flags().StringVar(&r.name, "name", "", "name of the node (default: a generated one)")
	cmd.Flags().DurationVar(&r.joinTimeout, "join-timeout", joinTimeout, "how long to wait for the cluster's NATS server")
	cmd.Flags().DurationVar(&r.grace, "cancel-grace", 3*time.Second, "how long canceled tasks may take to end before the node gives up on them, like 500ms")
	// Limit (failures): Time for work to finish on a draining node: {}. The work is canceled. Setting: `--drain-grace`.
	cmd.Flags().DurationVar(&r.drain, "drain-grace", 30*time.Second, "how long running work may continue when the node drains, like 8h; 0 cancels it at once")
	cmd.Flags().IntVar(&r.tasks, "max-tasks", 100000, "how many endpoints may run at once; further calls fail because the node is busy")
	cmd.Flags().IntVar(&r.buffer, "buffer", 64, "message buffer of each stream: how many unread messages it holds")
	cmd.Flags().TextVar(&r.message, "max-message", pool.Bytes(64<<20), "largest `size` of an argument, a result or a message of a stream")
	cmd.Flags().StringSliceVar(&r.actors, "actor", nil, "built-in actors to run: "+known)
	cmd.Flags().StringVar(&r.http, "http", "", "host:port of the HTTP API; port 0 picks a free port (default: no HTTP)")
	cmd.Flags().StringSliceVar(&r.origins, "allow-origin", nil, usageOrigin)
	cmd.Flags().TextVar(&r.memory, "http-memory", pool.Bytes(0), "memory `size` for the bodies of all running HTTP requests, with their copies; further requests get status 429; 0 means 128MiB, or a quarter of the container's memory limit if that is less")
	cmd.Flags().IntVar(&r.ownerRequests, "owner-requests", 0, "how many HTTP requests of one owner may run work at once; as many may send messages, and as many read runs; 0 means no limit")
	cmd.Flags().IntVar(&r.ownerRuns, "owner-runs", 0, "how many runs of one owner this node keeps at once; 0 means no limit")
	cmd.Flags().TextVar(&r.ownerMemory, "owner-memory", pool.Bytes(0), "memory `size` for the HTTP bodies of one owner, and as much for the arguments of the owner's runs; 0 means no limit")
	r.addRunFlags(cmd)
	cmd.Flags().StringVar(&r.ring, "ring", "127.0.0.1:0", "host:port (TCP and UDP) of the gossip that detects dead processes; port 0 picks a free port, empty turns it off")
	cmd.Flags().StringVar(&r.direct, "direct", "", "host:port (TCP) for direct connections between nodes; off sends everything through NATS (default: a free port, with keys on the host of --ring, else on 127.0.0.1)")
	cmd.Flags().StringVar(&r.state, "state-dir", "", "directory for this node alone, where it notes its runs and their ends, so that a restart settles them (default: notes go below ~/.local/state/tandem/nodes)")
	cmd.Flags().BoolVar(&r.insecure, "insecure", false, "allow --http, --ring and --direct on network addresses without keys; anyone who can connect may run and cancel everything")
	cmd.Flags().TextVar(&r.level, "log-level", slog.LevelInfo, "lowest `level` to log: debug, info, warn or error")
	cmd.Flags().BoolVar(&r.child, "child", false, "started by tandem local")
	_ = cmd.Flags().MarkHidden("child") // It fails only if there is no such flag.
	return r
}

// run runs the node until a signal arrives.
func (r *runner) run(cmd *cobra.Command) error {
	reloads := newReloader(r, cmd)
	defer reloads.close()
	err := r.meetParent()
	if err != nil {
		return err
	}
	if reloads.initial, err = r.load(cmd); err != nil {
		return err
	}
	if err := reloads.start(); err != nil {
		return err
	}
	return r.runLoaded(cmd, reloads)
}

// meetParent takes what systemd or node local has passed to this process. Apps must not inherit that.
func (r *runner) meetParent() error {
	r.systemd = drain.TakeSystemd()
	if r.child {
		answer, err := joinParent()
		if err != nil {
			return cli.Errorf(cli.Usage, "leave out --child", "--child: %w", err)
		}
		r.ready = answerWith[childReady](answer)
	}
	return nil
}

// runLoaded is run after the settings have been read. The HTTP server starts first, so that /livez answers while the node joins.
func (r *runner) runLoaded(cmd *cobra.Command, reloads *reloader) (err error) {
	ctx := cmd.Context()
	log := cmp.Or(r.hosting.log, cli.NewLogger(cmd.ErrOrStderr(), r.level))
	if r.watchesCode && !r.child {
		out := newPrinter(cmd.ErrOrStderr())
		defer out.close()
		log = slog.New(editingLog{Handler: log.Handler(), out: out})
	}
	cfg := r.gatewayConfig()
	if !r.hosting.hasTelemetry {
		// With --http there are metrics for /metrics, even if no exporter is configured.
		page, shutdown, err := otelsetup.StartPaged(ctx, "node", log, r.http != "")
		if err != nil {
			return cli.Errorf(cli.Usage, "check the OTEL_ environment variables, which configure telemetry", "%w", err)
		}
		defer shutdown(ctx)
		cfg.Metrics = page
		otelsetup.ReportStart()
	}
	log = otelsetup.Logger(log)

	r.takeOverNotes(ctx, log) // First, because the servers may be away for long.
	if r.hosting.Connect != nil {
		if r.hostedURLs, err = r.hosting.Connect(ctx, log); err != nil {
			return err
		}
	}
	release, err := r.openLogs(log)
	if err != nil {
		return err
	}
	defer release()
	if err := completeAccount(); err != nil && len(r.pools) > 0 {
		// Log: The node's user has none, and the node could not make one in `$TMPDIR`. Set `$HOME`.
		log.Warn("workers have no home directory", slog.Any("error", err))
	}
	memlimit.Apply()
	memlimit.AllowHeadroom()
	cfg.Logger = log
	if r.hosting.Shared != nil {
		cfg.Share = r.hosting.Shared.Set
		cfg.IsOfServer = true
	}
	f, err := r.listen(cfg)
	if err != nil {
		return err
	}
	defer f.close()
	n, err := r.start(ctx, log)
	if err != nil && r.hosting.Explain != nil {
		return r.hosting.Explain(err)
	}
	if err != nil {
		return err
	}
	if bus, ok := queue.ClientOf(n.Journal()).Bus.(transport.Bus); ok && r.hosting.Joined != nil {
		r.hosting.Joined(func() bool { return bus.Err() == nil })
	}
	err = r.serve(ctx, n, f, reloads, log, cli.Abort(cmd.Context()))
	if len(r.apps.names) > 0 && !r.child { // The parent of a child has printed the output of its workers.
		return explainExit(err, func(_, output string) { fmt.Fprintln(cmd.ErrOrStderr(), output) })
	}
	return err
}

// gatewayConfig returns what the settings say about the gateway.
func (r *runner) gatewayConfig() gateway.Config {
	return gateway.Config{
		Values:  &r.values,
		MaxBody: int64(r.message), MaxMemory: int64(r.memory), MemoryLimit: memlimit.Get(), OwnerRequests: r.ownerRequests, OwnerMemory: int64(r.ownerMemory),
		Insecure: r.insecure, Origins: r.origins, Open: r.hosting.Open, Tools: r.servedTools(), Hold: r.hold,
		// Where apps are tried out, users must share what they will share on a server.
		LocalOwners: r.hosting.isSupervised || r.child && len(r.apps.names) > 0,
	}
}

// listen starts the HTTP server, if the node has one.
func (r *runner) listen(cfg gateway.Config) (*httpServer, error) {
	f, err := startHTTP(r.http, r.keys, r.hosting.Brought, r.isOwnUserOnly, cfg)
	if errors.As(err, new(*net.OpError)) && r.hosting.HTTPFlag != "" {
		return nil, cli.Errorf(cli.Failed, "choose another port with --"+r.hosting.HTTPFlag+", like :8081", "%w", err)
	}
	if err != nil || r.hosting.listening == nil {
		return f, err
	}
	if err := r.hosting.listening(f.url); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// servedTools returns the tools, each with the owners that its pool allows, if the pool is in the same file.
func (r *runner) servedTools() mcptool.Set {
	tools := maps.Clone(r.tools)
	for name, t := range tools {
		t.ActorAllows = r.pools[t.ActorOf(name)].Allow
		tools[name] = t
	}
	return tools
}

// serve runs the actors until ctx is done, then leaves the cluster. It returns at once
// when abort is closed.
func (r *runner) serve(ctx context.Context, n *cluster.Node, f *httpServer, reloads *reloader, log *slog.Logger, abort <-chan struct{}) error {
	pools := poolset.New(n, log)
	pools.Hold = r.hold
	pools.Values = &r.values
	defer r.serveJobs(n, pools, log)()
	manager, err := r.newManager(n, pools, log)
	if err != nil {
		return errors.Join(err, n.Close())
	}
	running, stopRunning := context.WithCancelCause(ctx)
	defer stopRunning(nil)
	drainer, err := drain.Provide(n, r.drain, func(asked drain.Request) { stopRunning(fmt.Errorf("draining %v", asked)) })
	if err != nil {
		return errors.Join(err, n.Close())
	}
	drainer.Work = manager.Drain
	defer r.holdSystemd(ctx, log)()
	why := errStopping
	if err = r.spawn(ctx, n, pools, f, log); err == nil {
		reloads.run(running, n, pools, f, log)
		// Log: The node got a signal.
		log.Info("stopping", slog.String("reason", context.Cause(running).Error()))
		if given, ok := errors.AsType[stopError](context.Cause(ctx)); ok {
			why = given
		}
		if r.allowsDrain(ctx) {
			drainer.Begin()
		}
		if begun, _ := drainer.State(); begun {
			f.refuseWaiting()
			abort, why, err = r.drainNode(ctx, drainer, log, abort)
		}
	}
	manager.CancelAll(why)
	f.drain(why)
	closed := make(chan error, 1)
	// After an abort, serve does not wait for this goroutine. The process ends, and the workers end with it.
	go func() { closed <- r.leave(n, pools, manager, why) }()
	select {
	case e := <-closed:
		return errors.Join(err, e)
	case <-abort:
		return errors.Join(err, errors.New("exited without telling the cluster"))
	}
}

// spawn starts the actors and pools, opens the gateway, and reports to node local that the node is ready.
func (r *runner) spawn(ctx context.Context, n *cluster.Node, pools *poolset.Set, f *httpServer, log *slog.Logger) error {
	r.pools.WarnOfNames(r.actors, log)
	r.warnOfTools(log)
	pools.Register = func(try func(context.Context) error) error { return register(ctx, r.joinTimeout, log, try) }
	for _, name := range r.actors {
		err := pools.Register(func(ctx context.Context) error {
			_, err := n.Spawn(ctx, name, actors[name]())
			return err
		})
		if err != nil {
			return err
		}
	}
	r.pools.WarnOfKeys(r.keys, r.credentials, log)
	limited, cancel := context.WithTimeout(ctx, startTimeout+r.pools.StartTimeout())
	defer cancel()
	if err := pools.Start(limited, r.pools); err != nil {
		return err
	}
	announce := func(ctx context.Context) error { return r.announcer.Set(ctx, n, r.apps.announcements) }
	if err := pools.Register(announce); err != nil {
		return err
	}
	f.use(n) // Before the report, after which node local prints the gateway's address.
	if r.hosting.awaitsWorkers {
		pools.AwaitWorkers(limited)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if r.hosting.Ready != nil {
		return r.hosting.Ready(f.url)
	}
	if !r.child {
		return nil
	}
	return r.ready(childReady{Name: n.ID().Name, PID: os.Getpid(), URL: f.url})
}

// childReady is what a node reports to node local when it is ready.
type childReady struct {
	Name string `json:"name"`
	PID  int    `json:"pid"`
	URL  string `json:"url,omitempty"` // URL of its HTTP API, if any
}

// check returns a usage error if the settings cannot work. flag names the flag with the invalid value, if there is one.
func (r *runner) check() (flag string, err error) {
	if err := usererr.CheckNames("--name", r.name, identity.DefaultRealm); err != nil {
		return "name", err
	}
	if err := usererr.CheckNames("", "", r.realm); err != nil {
		return "realm", err
	}
	if err := r.checkJoin(); err != nil {
		return "join", err
	}
	for flag, d := range map[string]time.Duration{"cancel-grace": r.grace, "join-timeout": r.joinTimeout} {
		if d <= 0 {
			return flag, cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--%s %v: not positive", flag, d)
		}
	}
	if err := r.checkLinkTimeout(); err != nil {
		return "link-timeout", err
	}
	if r.drain < 0 {
		return "drain-grace", cli.Errorf(cli.Usage, "give a duration, like 30s, or 0", "--drain-grace %v: negative", r.drain)
	}
	for flag, n := range map[string]int{"max-tasks": r.tasks, "buffer": r.buffer, "max-runs": r.maxRuns, "max-queued": r.maxQueued} {
		if n < 1 || n > maxLimit {
			return flag, cli.Errorf(cli.Usage, fmt.Sprintf("give a number from 1 to %d", maxLimit), "--%s %d: out of range", flag, n)
		}
	}
	if r.message < 64<<10 || r.message > 1<<30 {
		return "max-message", cli.Errorf(cli.Usage, "give a size from 64KiB to 1GiB", "--max-message %d: out of range", r.message)
	}
	for flag, n := range map[string]int{"owner-requests": r.ownerRequests, "owner-runs": r.ownerRuns} {
		if n < 0 || n > maxLimit {
			return flag, cli.Errorf(cli.Usage, fmt.Sprintf("give a number from 1 to %d, or 0 for no limit", maxLimit), "--%s %d: out of range", flag, n)
		}
	}
	for flag, size := range map[string]pool.Bytes{"http-memory": r.memory, "owner-memory": r.ownerMemory} {
		if size != 0 && size < 1<<20 {
			return flag, cli.Errorf(cli.Usage, "give at least 1MiB", "--%s %d: too little", flag, size)
		}
	}
	for flag, size := range map[string]pool.Bytes{"run-output": r.runOutput, "run-memory": r.runMemory} {
		if size != 0 && size < 64<<10 {
			return flag, cli.Errorf(cli.Usage, "give at least 64KiB", "--%s %d: too little", flag, size)
		}
	}
	if err := normalizeOrigins(r.origins); err != nil {
		return "allow-origin", err
	}
	if r.logSize < runlog.MinSize {
		return "run-log-size", cli.Errorf(cli.Usage, "give at least 4MiB", "--run-log-size %d: too little", r.logSize)
	}
	if err := r.tools.Check(); err != nil {
		return "", cli.Errorf(cli.Usage, "correct the settings file; tandem config checks it", "tools.%w", err)
	}
	for _, name := range r.actors {
		if actors[name] == nil {
			return "actor", cli.Errorf(cli.Usage, "built-in actors are "+strings.Join(slices.Sorted(maps.Keys(actors)), " and "), "--actor %q: no such actor", name)
		}
	}
	for flag, addr := range map[string]string{"http": r.http, "ring": r.ring, "direct": r.direct} {
		if addr == "" || flag == "direct" && addr == cluster.DirectOff {
			continue
		}
		if err := usererr.CheckBind(flag, addr, r.keys, r.insecure); err != nil {
			return flag, err
		}
	}
	return "", r.pools.Check()
}
