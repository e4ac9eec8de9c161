package program

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// An environment has the variables that [Program.Main] reads, whatever the program's Config is.
type environment struct {
	node   runner.Config
	probes string // their host:port, or ""
	level  slog.Level
}

// readEnv returns the settings in the environment, or an error that names each invalid variable.
func readEnv(getenv func(string) string, isServer bool) (environment, error) {
	node, badNode := NodeFromEnv(getenv, isServer)
	env := environment{node: node, probes: getenv("TANDEM_HTTP")}
	badLevel := readVariable(getenv, "TANDEM_LOG_LEVEL", "debug, info, warn or error", func(text string) error { return env.level.UnmarshalText([]byte(text)) })
	return env, errors.Join(badLevel, badNode)
}

// NodeFromEnv returns [Defaults] as changed by the variables of "tandem start", and an error that names each invalid one.
func NodeFromEnv(getenv func(string) string, isServer bool) (runner.Config, error) {
	cfg := Defaults(isServer)
	var errs []error
	read := func(name, want string, set func(string) error) {
		errs = append(errs, readVariable(getenv, name, want, set))
	}
	readSize := func(name string, size *pool.Bytes) {
		read(name, "a size, like 64MiB", func(text string) error { return size.UnmarshalText([]byte(text)) })
	}
	cfg.RunLogDir = getenv("TANDEM_RUN_LOG_DIR")
	read("TANDEM_JOIN_TIMEOUT", "a duration, like 2m", setAtLeast(&cfg.JoinTimeout, 1, duration.Parse))
	read("TANDEM_LOST_AFTER", "a duration like 5m, or never", cfg.LostAfter.Set)
	read("TANDEM_LIMITS_DRAIN_GRACE", "a duration like 30s, or 0", setAtLeast(&cfg.DrainGrace, 0, duration.Parse))
	read("TANDEM_LIMITS_MAX_RUNS", "a positive number", setAtLeast(&cfg.MaxRuns, 1, strconv.Atoi))
	read("TANDEM_LIMITS_MAX_QUEUED", "a positive number", setAtLeast(&cfg.MaxQueued, 1, strconv.Atoi))
	read("TANDEM_LIMITS_OWNER_RUNS", "a positive number, or 0", setAtLeast(&cfg.OwnerRuns, 0, strconv.Atoi))
	read("TANDEM_LIMITS_OWNER_REQUESTS", "a positive number, or 0", setAtLeast(&cfg.OwnerRequests, 0, strconv.Atoi))
	readSize("TANDEM_LIMITS_OWNER_MEMORY", &cfg.OwnerMemory)
	readSize("TANDEM_LIMITS_HTTP_MEMORY", &cfg.HTTPMemory)
	readSize("TANDEM_LIMITS_RUN_OUTPUT", &cfg.RunOutput)
	readSize("TANDEM_LIMITS_RUN_MEMORY", &cfg.RunMemory)
	readSize("TANDEM_LIMITS_RUN_LOG_SIZE", &cfg.RunLogSize)
	read("TANDEM_ALLOW_ORIGINS", "sites like https://app.example.com, with commas between them", func(text string) (err error) {
		cfg.Origins, err = runner.ParseOrigins(strings.Fields(strings.ReplaceAll(text, ",", " ")))
		return err
	})
	return cfg, errors.Join(errs...)
}

// readVariable gives the value of a variable to set, unless it is empty. want describes a valid one.
func readVariable(getenv func(string) string, name, want string, set func(string) error) error {
	if text := getenv(name); text != "" && set(text) != nil {
		return fmt.Errorf("$%s is %.40q: want %s", name, text, want)
	}
	return nil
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

// WarnOfIgnored logs the variables that are set and would configure a command, but do not apply to this program.
func WarnOfIgnored(log *slog.Logger, getenv func(string) string, isServer bool) {
	names := []string{"TANDEM_CONFIG", "TANDEM_WATCH_CONFIG", "TANDEM_ACTORS", "TANDEM_HIDE_KEYS", "TANDEM_INSECURE"}
	if !isServer || getenv("TANDEM_PEERS") == "" {
		names = append(names, "TANDEM_VOTERS")
	}
	if isServer { // It connects its node by itself.
		names = append(names, "TANDEM_KEYS", "TANDEM_NATS_CREDS", "TANDEM_REALM", "TANDEM_RING")
	} else { // It has no store and no gateway.
		names = append(names, "TANDEM_QUEUE_FOR", "TANDEM_DATABASE", "TANDEM_DATABASE_FILE",
			"TANDEM_ALLOW_ORIGINS", "TANDEM_LIMITS_HTTP_MEMORY", "TANDEM_LIMITS_OWNER_REQUESTS")
	}
	names = slices.DeleteFunc(names, func(name string) bool { return getenv(name) == "" })
	if len(names) > 0 {
		// Log: The variables in `reason` have no effect on this [Go service](go-service.md).
		log.Warn("variables are ignored", slog.String("reason", "this program does not use "+strings.Join(names, ", ")))
	}
}
