package node

import (
	"log/slog"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/node/toolset"
)

const usagePool = "run a pool that starts a program for each job, given as `NAME=COMMAND`; it may be repeated"

const usageOrigin = "`origins` whose web pages may use the gateway (CORS), like https://app.example.com (default: none)"

const usageLostAfter = "stop a run when the registrars have not confirmed it for this long, like 5m or never, so that they can call it lost; a run or a function may set its own; also $TANDEM_LOST_AFTER (default: at most 5m on an ephemeral machine or a server without state; else 15m for a run that is in a group, retried when lost, or queued for an entity; else never)"

// options has all that a user can say about a node: its Config, and where the rest of that comes from.
type options struct {
	runner.Config

	offered     toolset.Config
	file        string // path of the settings file
	given       []byte // settings as JSON, in place of the file
	isEmpty     bool   // whether the file has no settings
	watch       bool   // whether a change of the file causes a reload
	watchesCode bool   // whether a change of the workers' code does
	hidesKeys   bool   // the flag --hide-keys
	actorNames  []string
	poolFlags   []string
	apps        apps
	level       slog.Level

	child     bool   // whether tandem local has started this process
	sharedDir string // where its children keep their notes
}

// addFlags adds the flags of a node, which write to o. The present values of o are their defaults.
func (o *options) addFlags(flags *pflag.FlagSet) {
	addMemberFlags(flags, &o.Member)
	known := strings.Join(builtInNames(), ", ")
	flags.StringVar(&o.file, "config", usertext.Env("TANDEM_CONFIG"), "settings file in YAML; also $TANDEM_CONFIG (default: none)")
	flags.StringArrayVar(&o.poolFlags, "pool", nil, usagePool)
	o.apps.addFlags(flags)
	flags.BoolVar(&o.watch, "watch-config", false, usageWatch)
	flags.BoolVar(&o.watchesCode, "reload", false, usageReload)
	flags.StringVar(&o.Name, "name", o.Name, usageOfEmpty(o.Name, "name of the node", "a generated one"))
	flags.DurationVar(&o.JoinTimeout, "join-timeout", o.JoinTimeout, "how long to wait for the cluster's NATS server")
	flags.DurationVar(&o.CancelGrace, "cancel-grace", o.CancelGrace, "how long canceled tasks may take to end before the node gives up on them, like 500ms")
	flags.DurationVar(&o.DrainGrace, "drain-grace", o.DrainGrace, "how long running work may continue when the node drains, like 8h; 0 cancels it at once")
	flags.IntVar(&o.MaxTasks, "max-tasks", o.MaxTasks, "how many endpoints may run at once; further calls fail because the node is busy")
	flags.IntVar(&o.Buffer, "buffer", o.Buffer, "message buffer of each stream: how many unread messages it holds")
	flags.TextVar(&o.MaxMessage, "max-message", o.MaxMessage, "largest `size` of an argument, a result or a message of a stream")
	flags.StringSliceVar(&o.actorNames, "actor", nil, "built-in actors to run: "+known)
	flags.StringVar(&o.HTTP, "http", o.HTTP, "host:port of the HTTP API; port 0 picks a free port (default: no HTTP)")
	flags.StringSliceVar(&o.Origins, "allow-origin", o.Origins, usageOrigin)
	flags.TextVar(&o.HTTPMemory, "http-memory", o.HTTPMemory, "memory `size` for the bodies of all running HTTP requests, with their copies; further requests get status 429; 0 means 128MiB, or a quarter of the container's memory limit if that is less")
	flags.IntVar(&o.OwnerRequests, "owner-requests", o.OwnerRequests, "how many HTTP requests of one owner may run work at once; as many may send messages, and as many read runs; 0 means no limit")
	flags.IntVar(&o.OwnerRuns, "owner-runs", o.OwnerRuns, "how many runs of one owner this node keeps at once; 0 means no limit")
	flags.TextVar(&o.OwnerMemory, "owner-memory", o.OwnerMemory, "memory `size` for the HTTP bodies of one owner, and as much for the arguments of the owner's runs; 0 means no limit")
	o.addRunFlags(flags)
	flags.StringVar(&o.Ring, "ring", o.Ring, "host:port (TCP and UDP) of the gossip that detects dead processes; port 0 picks a free port, empty turns it off")
	flags.StringVar(&o.Direct, "direct", o.Direct, usageOfEmpty(o.Direct, "host:port (TCP) for direct connections between nodes; off sends everything through NATS", "a free port, with keys on the host of --ring, else on 127.0.0.1"))
	flags.StringVar(&o.StateDir, "state-dir", o.StateDir, "directory for this node alone, where it notes its runs and their ends, so that a restart settles them (default: notes go below ~/.local/state/tandem/nodes)")
	flags.BoolVar(&o.Insecure, "insecure", o.Insecure, "allow --http, --ring and --direct on network addresses without keys; anyone who can connect may run and cancel everything")
	cli.AddOtherUsers(flags)
	flags.BoolVar(&o.hidesKeys, hideFlag, true, usageHide)
	flags.TextVar(&o.level, "log-level", slog.LevelInfo, "lowest `level` to log: debug, info, warn or error")
	flags.BoolVar(&o.child, "child", false, "started by tandem local")
	_ = flags.MarkHidden("child") // It fails only if there is no such flag.
}

// addRunFlags adds the flags for runs.
func (o *options) addRunFlags(flags *pflag.FlagSet) {
	flags.Var(&o.LostAfter, "lost-after", usageLostAfter)
	flags.IntVar(&o.MaxRuns, "max-runs", o.MaxRuns, "how many runs this node keeps at once; further ones are refused because the node is busy")
	flags.IntVar(&o.MaxQueued, "max-queued", o.MaxQueued, "how many queued runs may wait for each pool of this node; with the default, only the room of the registrars limits them")
	flags.TextVar(&o.RunOutput, "run-output", o.RunOutput, "`size` of the latest output that is kept of each run")
	flags.TextVar(&o.RunMemory, "run-memory", o.RunMemory, "memory `size` for the output of all runs; 0 means 256MiB, or an eighth of the container's memory limit if that is less")
	flags.StringVar(&o.RunLogDir, "run-log-dir", o.RunLogDir, "directory for this node alone, which gets the whole output of its runs and serves it after a restart, too (default: none)")
	flags.TextVar(&o.RunLogSize, "run-log-size", o.RunLogSize, "`size` of all logs in --run-log-dir; the oldest are removed")
	flags.StringVar(&o.sharedDir, "shared-dir", "", "directory for the notes of runs, which other nodes use, too")
	_ = flags.MarkHidden("shared-dir") // It fails only if there is no such flag.
}

// usageOfEmpty returns the usage of a flag. If its default is empty, the help would show none, so it adds what that means.
func usageOfEmpty(byDefault, usage, meaning string) string {
	if byDefault != "" {
		return usage
	}
	return usage + " (default: " + meaning + ")"
}
