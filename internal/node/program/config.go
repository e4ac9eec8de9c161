package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// Defaults returns the settings of a program's node that a [cluster.Config] lacks.
func Defaults(isServer bool) runner.Config {
	cfg := runner.Defaults()
	cfg.JoinTimeout = 30 * time.Second
	if isServer {
		cfg.JoinTimeout = 10 * time.Minute // After a power failure, the other servers may start much later.
	}
	return cfg
}

// Configure returns cfg for a node that starts with the program's own Config.
func Configure(cfg runner.Config, node cluster.Config) runner.Config {
	cfg.Program = &node
	cfg.Logger = node.Logger
	cfg.Name = node.Name
	cfg.Realm = cmp.Or(node.Realm, cfg.Realm)
	cfg.Keys, cfg.Credentials = node.Keys, node.Credentials
	cfg.StateDir = node.StateDir
	cfg.MaxMessage = cmp.Or(pool.Bytes(node.MaxMessage), cfg.MaxMessage)
	return cfg
}

// RunMember runs the node of a program that embeds no server.
func RunMember(ctx context.Context, cfg runner.Config) error {
	cfg.Notes.IsOff = cfg.Program.Join == "" && cfg.StateDir == ""
	if ownsMachine(cfg.Program) { // Its notes hold whichever server Join names.
		cfg.Notes.ClusterDir = cfg.StateDir
	}
	n, err := runner.Prepare(ctx, cfg)
	if err != nil {
		return Explain(err)
	}
	return n.Run(ctx, runner.Uplink{})
}

// ownsMachine reports whether the StateDir of c has the key of a machine, or is about to get one.
func ownsMachine(c *cluster.Config) bool {
	if c.StateDir == "" {
		return false
	}
	_, err := enroll.OpenMember(c.StateDir)
	return err == nil || c.Token != ""
}

// An environment has the variables that [Program.Main] reads, whatever the program's Config is.
type environment struct {
	node   runner.Config
	probes string // their host:port, or ""
	level  slog.Level
}

// readEnv returns the settings in the environment, or an error that names each invalid variable.
func readEnv(getenv func(string) string, isServer bool) (environment, error) {
	env := environment{node: Defaults(isServer), probes: strings.TrimSpace(getenv("TANDEM_HTTP"))}
	var errs []error
	read := func(name, want string, set func(string) error) {
		if text := strings.TrimSpace(getenv(name)); text != "" && set(text) != nil {
			errs = append(errs, fmt.Errorf("$%s is %.40q: want %s", name, text, want))
		}
	}
	read("TANDEM_LOG_LEVEL", "debug, info, warn or error", func(text string) error { return env.level.UnmarshalText([]byte(text)) })
	read("TANDEM_JOIN_TIMEOUT", "a duration, like 2m", setAtLeast(&env.node.JoinTimeout, 1, duration.Parse))
	read("TANDEM_LOST_AFTER", "a duration like 5m, or never", env.node.LostAfter.Set)
	read("TANDEM_LIMITS_DRAIN_GRACE", "a duration like 30s, or 0", setAtLeast(&env.node.DrainGrace, 0, duration.Parse))
	read("TANDEM_LIMITS_MAX_RUNS", "a positive number", setAtLeast(&env.node.MaxRuns, 1, strconv.Atoi))
	read("TANDEM_LIMITS_MAX_QUEUED", "a positive number", setAtLeast(&env.node.MaxQueued, 1, strconv.Atoi))
	return env, errors.Join(errs...)
}

// setAtLeast returns a function that parses a text into v, and refuses a value below lowest.
func setAtLeast[T cmp.Ordered](v *T, lowest T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		if *v, err = parse(text); err == nil && *v < lowest {
			return strconv.ErrRange
		}
		return err
	}
}
