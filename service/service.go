// Package service runs a Go program as a long-lived member of a cluster. One call handles signals, readiness, metrics,
// OpenTelemetry, the log and the drain:
//
//	func main() {
//		service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
//			_, err := node.Spawn(ctx, "greeter", Greet.Serve(greet))
//			return err
//		})
//	}
//
// Package server does the same as Main for a program that embeds its server.
//
// # Environment
//
// These variables apply with any Config:
//
//	TANDEM_HTTP                host:port of /livez, /readyz and /metrics, without TLS or a token; default: none
//	TANDEM_LOG_LEVEL           debug, info, warn or error; default: info
//	TANDEM_JOIN_TIMEOUT        how long the start waits for the cluster; default: 30s, or 10m with an embedded server
//	TANDEM_LIMITS_DRAIN_GRACE  how long work may go on after a signal; default: 30s
//	OTEL_*                     where traces, metrics and logs are exported; default: nowhere
//
// TANDEM_LOST_AFTER, TANDEM_LIMITS_MAX_RUNS and TANDEM_LIMITS_MAX_QUEUED mean the same as for "tandem start".
//
// # Stopping
//
// SIGTERM, SIGINT, SIGHUP, "tandem drain" and a failure all stop a service in this order:
//
//  1. /readyz fails, and the node takes no more queued runs.
//  2. The servers of [HTTP] finish their requests, and the tasks of [Go] are canceled. The node still calls and queues.
//  3. The node drains, so that running calls and runs can finish. Entities and singletons move to other nodes.
//  4. The ctx of the setup ends, and the node closes. That cancels the work that is left.
//  5. The functions of [Defer] run, and the program's own providers of OpenTelemetry are flushed.
//  6. An embedded server stops. It first waits for other copies that are stopping and need it, for their grace at most.
//  7. The remaining telemetry is exported.
//
// Steps 2 and 3 share the drain grace, of which step 2 gets at most half. A second signal ends the waiting.
//
// # Exit code
//
// The exit code is 0 if all work has ended and all hooks have saved. Work that step 4 cancels counts as ended when it has
// returned. The code is 1, and the log says why, if any of these happens once the stop has begun:
//   - A hook of [cluster.OnEnd] fails or is skipped, or an actor or a singleton fails at its end.
//   - A message of Send is dropped. One whose handler has returned an error was not dropped.
//   - Work ignores its cancel, or a function of [Defer] fails.
//   - A second signal comes.
//
// It is also 1 if a failure has stopped the service.
package service

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/program"
)

// Main starts a node with cfg, calls setup, and runs until the service is stopped. It never returns, so deferred
// calls of its caller do not run: use [Defer]. The process exits with 0 after an orderly stop. It prints the error and
// exits with 1 after a failure; see the package comment.
//
// setup spawns the actors, and must return: only then is the service ready. Give what blocks to [HTTP] or [Go]. Its ctx
// lasts until the node closes, unless the service is stopped during the setup. setup may be nil. Entities of cfg.Kinds
// can start before it, so open what they need before you call Main.
//
// For each of cfg.Logger, cfg.TracerProvider and cfg.MeterProvider that is nil, Main sets one up from the environment, and
// makes it the default of the process. With a MeterProvider of your own, there is no /metrics. Main flushes your
// providers at the stop. It calls [cluster.RunChild], and reads no flags. It removes TANDEM_JOIN_TOKEN, TANDEM_DATABASE
// and TANDEM_SECRET[_FILE] from the environment, so that child processes do not inherit them.
//
// In a TracerProvider of your own, sdktrace.WithSampler(sampling.KeepCancels(sampler)) keeps the spans of cancels.
//
// If cfg.OpenTimeout is zero, calls wait for an endpoint to start as long as those of a gateway, because a pool may be busy.
func Main(cfg cluster.Config, setup func(ctx context.Context, node *cluster.Node) error) {
	program.Program{Node: cfg, Setup: setup, RunNode: program.RunMember}.Main()
}

// HTTP listens at srv.Addr, and returns at once. srv begins to serve when the setup has returned, with TLS if it has a
// TLSConfig. When the service stops, srv finishes its open requests before the node drains. If srv fails, the service stops.
// An endless response should end when [cluster.Draining] of its request is closed, as a subscription to a topic does.
//
// ctx must come from the setup of [Main] or of server.Main. Otherwise the error matches [cluster.ErrMisuse].
func HTTP(ctx context.Context, srv *http.Server) error { return program.HTTP(ctx, srv) }

// Go runs task in a goroutine, for a source of work like a gRPC server or a consumer. When the service stops, it cancels
// the ctx of task, and waits for it before the node drains. If task returns another error than that of its ctx, the
// service stops and exits with 1. A service that is stopping starts no more tasks.
//
// Go is also the way to run a [cluster.Node.Singleton]. That outlasts the cancel, and is handed over in the drain, with its
// pending messages. The service waits for such a task after the drain instead of before it.
//
// Go panics unless ctx comes from the setup of [Main] or of server.Main.
func Go(ctx context.Context, task func(ctx context.Context) error) {
	if err := program.Go(ctx, task); err != nil {
		panic(err)
	}
}

// Defer has cleanup run when the service has stopped, for example to close a database. By then its node is closed, and its
// requests, tasks, actors and hooks have ended or were abandoned. The functions run newest first, also after a failure of
// the setup or of the service. Each gets a ctx that lasts for 10 seconds. If one fails or takes longer, the others still
// run, and the service exits with 1.
//
// Defer panics unless ctx comes from the setup of [Main] or of server.Main.
func Defer(ctx context.Context, cleanup func(ctx context.Context) error) {
	if err := program.Defer(ctx, cleanup); err != nil {
		panic(err)
	}
}

// Metrics adds the metrics of a Prometheus registry, such as [prometheus.DefaultGatherer], to /metrics and to what is sent
// to a collector. Those made with [go.opentelemetry.io/otel.Meter] are there without it. A metric of the registry
// whose name begins with "tandem_", or whose collector fails, is left out of both, and the log has a warning.
//
// If registry is nil, or the Config has a MeterProvider, the service stops with an error. Metrics panics unless ctx comes
// from the setup of [Main] or of server.Main.
func Metrics(ctx context.Context, registry prometheus.Gatherer) {
	if err := program.Metrics(ctx, registry); err != nil {
		panic(err)
	}
}
