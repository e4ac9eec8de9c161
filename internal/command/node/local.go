package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const (
	maxNodes = 64 // Enough for one machine.

	// A stopping node gives its pools poolGrace, whatever their settings say, and is
	// killed a little later. The registrar stops after the nodes, and gives up before
	// it would be killed. Together that is how long Ctrl-C may take: 3 seconds.
	poolGrace      = time.Second
	nodeGrace      = poolGrace + 750*time.Millisecond
	registrarStop  = 750 * time.Millisecond
	registrarGrace = registrarStop + 500*time.Millisecond
)

// A local holds the flags of node local, and the processes that it runs.
type local struct {
	nodes             int
	http, nats, realm string
	gateway, keys     string
	origins           []string
	state             string // directory of the registrar, and of the notes of all nodes
	notes             string // see shareNotes
	lostAfter         runopt.LostAfter
	file              string // settings file from which the nodes take pools, tools and limits
	watchFile         bool   // whether the nodes reload that file when it changes
	watchesCode       bool   // whether they reload code when it changes
	pools             poolset.Configs
	poolFlags, apps   []string
	python            string
	tools             []string
	actions           bool // whether the dashboard may change anything
	isSupervised      bool // whether a program owns the cluster
	isOwnUserOnly     bool // see chooseUsers

	isTandem bool // whether the program is tandem, and not node
	// If demo is set, it runs before anything is printed. The cluster then ends, unless keep is set.
	demo func(context.Context, daemon.Ready) error
	keep bool

	isAnnounced      bool   // whether commands and clients find the cluster without variables
	announcedGateway string // the URL by which commands recognize it; the listener may spell its address differently
	out              *printer
	group            *process.Group
}

// anyPort lets the system choose a port on the loopback interface.
const anyPort = "127.0.0.1:0"

// The help of local has one of these paragraphs, depending on the program.
const (
	exportHelp = `The command prints variables to export in another terminal. Other commands and curl
use them to find the cluster: "tandem actors" and "tandem watch" show what runs,
and "tandem exec" runs work.`
	foundHelp = `While it runs, your other commands and the clients for Python and Node.js find it by
themselves: "tandem exec" runs work, and "tandem ps" shows what runs.`
)

func localCommand(isTandem bool) *cobra.Command {
	l := &local{isTandem: isTandem}
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a whole cluster on this machine until Ctrl-C",
		Long: `Run a registrar and several nodes on this machine, each in its own process. By
default they listen only on loopback, and each event prints one line. All processes
end with this command, and so does the history of runs, unless --state-dir is given.
On Linux, only you and root can use a cluster without keys.

` + exportHelp + `

With --reload, saving a file of an app loads the new code, and calls wait for that. If
the new code has an error, the command prints it, and the old code stays.

SIGUSR1 and SIGUSR2 make all nodes reload their pools and tools, see "tandem start --help".`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := passHideFlag(cmd.Flags()); err != nil {
				return err
			}
			if l.isSupervised {
				return l.supervise(cmd)
			}
			if l.watchesCode && !cmd.Flags().Changed("nodes") { // Each node imports the code, and prints its errors.
				l.nodes = 1
			}
			return l.run(cmd, args)
		},
	}
	if isTandem {
		cmd.Long = strings.Replace(cmd.Long, exportHelp, foundHelp, 1)
	}
	cmd.Flags().StringArrayVar(&l.poolFlags, "pool", nil, usagePool)
	cmd.Flags().StringArrayVar(&l.apps, "app", nil, usageApp)
	cmd.Flags().StringVar(&l.python, "python", "", usagePython)
	cmd.Flags().IntVar(&l.nodes, "nodes", 3, "number of nodes; with --reload, the default is 1")
	cmd.Flags().BoolVar(&l.watchesCode, "reload", false, usageReload)
	cmd.Flags().StringVar(&l.http, "http", anyPort, "host:port of the registrar's HTTP API; port 0 picks a free port")
	cmd.Flags().StringVar(&l.nats, "nats-listen", anyPort, "host:port of the NATS server; port 0 picks a free port")
	cmd.Flags().StringVar(&l.gateway, "gateway", anyPort, "host:port of the gateway; port 0 picks a free port")
	cmd.Flags().StringSliceVar(&l.origins, "allow-origin", nil, usageOrigin)
	cmd.Flags().StringVar(&l.realm, "realm", identity.DefaultRealm, "name of the cluster on its NATS server")
	cli.AddKeys(cmd.Flags(), &l.keys)
	cli.AddOtherUsers(cmd.Flags())
	cmd.Flags().Bool(hideFlag, true, usageHide)
	cmd.Flags().BoolVar(&l.actions, "dashboard-actions", true, "let users of the dashboard cancel and kill work, pause batches and run failures again; without keys, only from this machine")
	cmd.Flags().StringVar(&l.file, "config", usertext.Env("TANDEM_CONFIG"), "settings file whose pools, tools, limits and allowed origins apply to every node; also $TANDEM_CONFIG (default: none)")
	cmd.Flags().StringVar(&l.state, "state-dir", "", "directory in which the history of runs and cancels lasts until the next start (default: none)")
	cmd.Flags().Var(&l.lostAfter, "lost-after", usageLostAfter)
	cmd.Flags().BoolVar(&l.watchFile, "watch-config", false, usageWatch)
	cmd.Flags().BoolVar(&l.isSupervised, "supervised", false, usageSupervised)
	return cmd
}

// check returns a usage error if a flag cannot work.
func (l *local) check() (err error) {
	if l.nodes < 1 || l.nodes > maxNodes {
		return cli.Errorf(cli.Usage, fmt.Sprintf("give a number from 1 to %d", maxNodes), "--nodes %d: out of range", l.nodes)
	}
	for flag, addr := range map[string]string{"http": l.http, "nats-listen": l.nats, "gateway": l.gateway} {
		if err := usererr.CheckBind(flag, addr, l.keys, false); err != nil {
			return err
		}
	}
	if err := usererr.CheckNames("", "", l.realm); err != nil {
		return err
	}
	l.origins, err = runner.ParseOrigins(l.origins)
	return err
}

// chooseUsers decides whether the cluster refuses the other users of this machine. With keys, tokens decide who may use it.
func (l *local) chooseUsers(cmd *cobra.Command) (err error) {
	if l.keys == "" {
		l.isOwnUserOnly, err = cli.IsOwnUserOnly(cmd.Flags(), cmd.ErrOrStderr())
	}
	return err
}

func (l *local) run(cmd *cobra.Command, _ []string) (err error) {
	if err := l.check(); err != nil {
		return err
	}
	if err := l.chooseUsers(cmd); err != nil {
		return err
	}
	reloads := notifyReloads()
	defer signal.Stop(reloads)
	if err := l.load(cmd); err != nil {
		return err
	}
	if err := l.pools.Prepare(); err != nil {
		return err
	}
	ctx := cmd.Context()
	l.out = newPrinter(cmd.OutOrStdout())
	l.out.isMuted.Store(l.demo != nil)
	defer l.out.close()
	defer l.pools.RemoveOldTmps()
	defer l.shareNotes()()
	l.group = process.NewGroup()
	grace, cancel := untilSecondSignal(ctx)
	defer cancel()
	defer func() { err = errors.Join(err, l.group.Close(grace)) }()
	// A second signal also ends processes that are still starting.
	defer context.AfterFunc(grace, func() { _ = l.group.Close(grace) })()

	starting := fmt.Sprintf("starting a registrar and %d nodes", l.nodes)
	if len(l.pools) > 0 {
		starting += ", with the pools " + strings.Join(slices.Sorted(maps.Keys(l.pools)), ", ")
	}
	l.out.event("", starting)
	registrar, ready, err := l.startRegistrar(ctx)
	if err != nil {
		return l.startError(ctx, err)
	}
	var watch sync.WaitGroup
	defer watch.Wait()
	watching, stop := context.WithCancel(ctx)
	defer stop()
	if l.isTandem && (l.demo == nil || l.keep) {
		defer l.announce(ready)()
	}
	nodes, gateway, err := l.startNodes(ctx, ready)
	defer func() { err = errors.Join(err, l.stop(grace, nodes)) }()
	if err != nil {
		return l.startError(ctx, err)
	}
	if l.demo != nil {
		if err := l.demo(ctx, ready); err != nil || !l.keep {
			return cmp.Or(context.Cause(ctx), err)
		}
		l.out.isMuted.Store(false)
	}
	l.banner(ready, registrar, nodes, cmp.Or(l.announcedGateway, gateway))
	watch.Go(func() { l.watch(watching, ready.HTTPURL) })
	watch.Go(func() { forwardSignals(watching, reloads, nodes) })
	for i, n := range nodes {
		watch.Go(func() { l.reportExit(watching, nodeName(i), n) })
	}
	select {
	case <-ctx.Done():
		l.out.event("", "stopping (Ctrl-C again to stop at once)")
		return nil
	case <-registrar.Done():
		return fmt.Errorf("the registrar ended: %v", registrar.Exit())
	}
}

// load reads the settings as the nodes will, so that mistakes are reported once and
// before anything starts.
func (l *local) load(cmd *cobra.Command) error {
	n := newLauncher(new(pflag.FlagSet), runner.Defaults())
	n.child = true
	n.URL = runner.DefaultURL
	n.file = l.file
	n.poolFlags = l.poolFlags
	n.apps.names = l.apps
	n.apps.python = l.python
	_, err := n.load(cmd.Context(), cmd.ErrOrStderr())
	l.pools, l.tools = n.Pools, append(slices.Sorted(maps.Keys(n.offered.Tools)), n.apps.tools...)
	return err
}

// startError returns err, or nil if the user has stopped the command. A demo that was stopped has not succeeded.
func (l *local) startError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() == nil:
		return err
	case l.demo != nil:
		return context.Cause(ctx)
	}
	return nil
}

// builtIn returns the built-in actors that the nodes run: those whose name no pool has.
func (l *local) builtIn() []string {
	return slices.DeleteFunc(builtInNames(), func(name string) bool {
		_, taken := l.pools[name]
		return taken
	})
}

func nodeName(i int) string { return "node-" + strconv.Itoa(i+1) }

// startRegistrar starts the registrar and waits until it is ready.
func (l *local) startRegistrar(ctx context.Context) (*process.Reexec, daemon.Ready, error) {
	var ready daemon.Ready
	c, err := l.start(ctx, "registrar", &ready, registrarGrace, localRegistrarName, "--http", l.http, "--nats-listen", l.nats, "--realm", l.realm, "--keys", l.keys,
		"--state-dir="+l.state, "--dashboard-actions="+strconv.FormatBool(l.actions), "--"+ownUserFlag+"="+strconv.FormatBool(l.isOwnUserOnly))
	return c, ready, err
}

// startNodes starts all nodes at the same time and waits until they are ready. The
// first one serves HTTP, at the URL gateway.
func (l *local) startNodes(ctx context.Context, registrar daemon.Ready) (nodes []*process.Reexec, gateway string, err error) {
	nodes = make([]*process.Reexec, l.nodes)
	errs := make([]error, l.nodes)
	var wg sync.WaitGroup
	for i := range nodes {
		wg.Go(func() {
			var ready childReady
			args := []string{
				localNodeName, "--child", "--config", l.file, "--watch-config=" + strconv.FormatBool(l.watchFile), "--reload=" + strconv.FormatBool(l.watchesCode),
				"--name", nodeName(i), "--nats", registrar.NATSURL, "--realm", l.realm, "--keys", l.keys, "--nats-creds=", "--actor", strings.Join(l.builtIn(), ","),
			}
			args = append(args, "--shared-dir="+l.notes)
			if l.lostAfter != 0 {
				args = append(args, "--lost-after="+l.lostAfter.String())
			}
			for _, flag := range l.poolFlags {
				args = append(args, "--pool="+flag)
			}
			for _, app := range l.apps {
				args = append(args, "--app="+app, "--python="+l.python)
			}
			if i == 0 {
				args = append(args, "--http", l.gateway, "--"+cli.OtherUsersFlag+"="+strconv.FormatBool(!l.isOwnUserOnly))
				for _, origin := range l.origins {
					args = append(args, "--allow-origin", origin)
				}
			}
			nodes[i], errs[i] = l.start(ctx, nodeName(i), &ready, nodeGrace, args...)
			if i == 0 {
				gateway = ready.URL
			}
		})
	}
	wg.Wait()
	return nodes, gateway, errors.Join(errs...)
}

// start runs this binary with args, waits until it is ready, and decodes what it then
// reports into ready.
func (l *local) start(ctx context.Context, name string, ready any, grace time.Duration, args ...string) (*process.Reexec, error) {
	ctx, cancel := context.WithTimeout(ctx, runner.StartTimeout+l.pools.StartTimeout())
	defer cancel()
	output := &childLog{name: name, out: l.out}
	ladder := process.Ladder{Interrupt: -1, Terminate: grace}
	c, answer, err := l.group.StartReexec(ctx, process.Command{Args: args, Ladder: ladder, Stdout: output, Stderr: output}, []byte(cli.CalledAs()))
	if err != nil {
		return nil, err
	}
	if len(answer) == 0 {
		return c, fmt.Errorf("start %s: %w", name, output.explain(ctx, c))
	}
	output.isUp.Store(true)
	return c, json.Unmarshal(answer, ready)
}

// stop ends the nodes while the registrar still runs, so that they can deregister. When
// ctx is done, it kills them. The error says which of them have failed to stop in order, as they have printed.
func (l *local) stop(ctx context.Context, nodes []*process.Reexec) error {
	failures := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n == nil {
			continue
		}
		wg.Go(func() {
			exit := n.Stop(ctx, nil)
			if exit.Survivors > 0 {
				l.out.event(nodeName(i), fmt.Sprintf("%d of its processes were killed and have not ended", exit.Survivors))
			}
			if exit.Code > 0 && exit.Rung != process.Running {
				failures[i] = fmt.Errorf("the stop of %s has failed; its error is above", nodeName(i))
			}
		})
	}
	wg.Wait()
	return errors.Join(failures...)
}

// untilSecondSignal returns a context that outlives ctx, and is done when a second signal
// comes.
func untilSecondSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	grace, cancel := context.WithCancel(context.WithoutCancel(ctx))
	abort := cli.Abort(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-abort:
			cancel()
		case <-grace.Done():
		}
	})
	return grace, func() { cancel(); wg.Wait() }
}

// reportExit prints a line if the node c ends before ctx is done.
func (l *local) reportExit(ctx context.Context, name string, c *process.Reexec) {
	select {
	case <-ctx.Done():
	case <-c.Done():
		how := ""
		if exit := c.Exit(); exit.Code != 0 {
			how = ": " + exit.String()
		}
		l.pools.RemoveOldTmps()
		l.out.event(name, "ended"+how+"; the other nodes continue")
	}
}

// watch prints the events of the registrar, until ctx is done.
func (l *local) watch(ctx context.Context, url string) {
	client, err := httpapi.NewClient(url)
	if err == nil {
		defer client.Close()
		err = cli.Equip(client, l.keys)
	}
	if err == nil {
		err = client.Watch(ctx, httpapi.Query{}, "", runner.StartTimeout, func(e httpapi.Event) error {
			if what := describe(e); what != "" {
				l.out.event(e.Node.Name, what)
			}
			return nil
		})
	}
	if err != nil && ctx.Err() == nil {
		l.out.event("registrar", "no more events: "+err.Error())
	}
}

// describe returns the text for an event, or "" if it is not worth a line.
func describe(e httpapi.Event) string {
	if e.Node == nil {
		return ""
	}
	text := strings.ReplaceAll(e.Type, "_", " ")
	switch {
	case e.Type == httpapi.TypeSnapshot && e.Actor != nil:
		text = "actor registered"
	case e.Type == httpapi.TypeSnapshot:
		text = "node " + string(e.State)
	}
	if e.Actor != nil {
		text += "  " + shownName(e.Actor.Name)
	}
	if e.Canceller != "" {
		text += "  by " + shownText(e.Canceller)
	}
	if e.Reason != "" && e.Type != string(discovery.EventNodeLeft) { // The reason is only that it left.
		text += ": " + shownText(e.Reason)
	}
	return text
}
