package otelsetup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel/exporters/stdout/stdoutlog"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// An environment manages the OTEL_ variables during setup. An unsupported value only causes a warning, because the
// specification requires programs to continue.
type environment struct {
	warn   func(error)
	own    Program           // says for which signals the program has providers
	hidden map[string]func() // restores each variable that is hidden from the SDK
}

// hide unsets a variable until show is called, so that the SDK does not read an invalid value.
func (e *environment) hide(variable string) {
	if e.hidden == nil {
		e.hidden = make(map[string]func())
	}
	if e.hidden[variable] == nil {
		e.hidden[variable] = restore(variable)
	}
	_ = os.Unsetenv(variable) // It fails only for impossible names.
}

// show restores all hidden variables, because child processes may support their values.
func (e *environment) show() {
	for _, back := range e.hidden {
		back()
	}
	clear(e.hidden)
}

// restore returns a function that resets variable to its current state. An unset variable is unset again, because
// other programs treat an empty one as a value.
func restore(variable string) (back func()) {
	value, isSet := os.LookupEnv(variable)
	return func() {
		if isSet {
			_ = os.Setenv(variable, value) // It fails only for impossible names.
		} else {
			_ = os.Unsetenv(variable)
		}
	}
}

// each calls create for every exporter that the environment lists for signal, and warns about names that are not in
// known. autoexport supports only one name, so each sets the variable to one name at a time.
func each[T any](ctx context.Context, signal string, env *environment, known []string, create func(context.Context) (T, error)) (all []T) {
	variable := "OTEL_" + signal + "_EXPORTER"
	value := os.Getenv(variable)
	defer restore(variable)()
	for name := range strings.SplitSeq(cmp.Or(value, "otlp"), ",") {
		name = strings.TrimSpace(name)
		if name == "none" || name == "" {
			continue
		}
		if !slices.Contains(known, name) {
			env.warn(fmt.Errorf("%s: %q is none of %s, none; it is left out", variable, name, strings.Join(known, ", ")))
			continue
		}
		_ = os.Setenv(variable, name) // It fails only for impossible names.
		exporter, err := create(ctx)
		if err != nil {
			env.warn(fmt.Errorf("%s: this process goes on without %s: %w", variable, name, err))
			continue
		}
		all = append(all, exporter)
	}
	return all
}

// checkProtocols hides unsupported protocols, such as http/json, so that the exporters use the default.
func checkProtocols(env *environment) {
	for _, signal := range []string{"", "TRACES_", "METRICS_", "LOGS_"} {
		variable := "OTEL_EXPORTER_OTLP_" + signal + "PROTOCOL"
		if value := os.Getenv(variable); value != "" && value != "grpc" && value != "http/protobuf" {
			env.warn(fmt.Errorf("%s: %q is neither grpc nor http/protobuf, which is used instead", variable, value))
			env.hide(variable)
		}
	}
}

// spanExporter and logExporter use autoexport, except that the console exporter writes to standard error. Standard
// output is reserved for the output of the command.

func spanExporter(ctx context.Context) (exporter sdktrace.SpanExporter, err error) {
	if onConsole("TRACES") {
		exporter, err = stdouttrace.New(stdouttrace.WithWriter(os.Stderr))
	} else {
		exporter, err = autoexport.NewSpanExporter(ctx)
	}
	return utf8Spans{exporter}, err
}

func logExporter(ctx context.Context) (exporter sdklog.Exporter, err error) {
	if onConsole("LOGS") {
		exporter, err = stdoutlog.New(stdoutlog.WithWriter(os.Stderr))
	} else {
		exporter, err = autoexport.NewLogExporter(ctx)
	}
	return utf8Logs{exporter}, err
}

func onConsole(signal string) bool { return os.Getenv("OTEL_"+signal+"_EXPORTER") == "console" }
