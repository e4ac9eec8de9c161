package otelsetup

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// samplerFromEnv returns the sampler that OTEL_TRACES_SAMPLER and OTEL_TRACES_SAMPLER_ARG select, or the default. The
// SDK reads these variables too, but its result cannot be wrapped.
func samplerFromEnv(env *environment) sdktrace.Sampler {
	name := strings.ToLower(strings.TrimSpace(os.Getenv("OTEL_TRACES_SAMPLER")))
	switch name {
	case "", "parentbased_always_on":
	case "parentbased_always_off":
		return sdktrace.ParentBased(sdktrace.NeverSample())
	case "always_on":
		return sdktrace.AlwaysSample()
	case "always_off":
		return sdktrace.NeverSample()
	case "traceidratio":
		return sdktrace.TraceIDRatioBased(ratioFromEnv(env))
	case "parentbased_traceidratio":
		return sdktrace.ParentBased(sdktrace.TraceIDRatioBased(ratioFromEnv(env)))
	default:
		env.warn(fmt.Errorf("OTEL_TRACES_SAMPLER: unknown sampler %q; parentbased_always_on is used instead", name))
		env.hide("OTEL_TRACES_SAMPLER")
	}
	return sdktrace.ParentBased(sdktrace.AlwaysSample())
}

func ratioFromEnv(env *environment) float64 {
	arg := strings.TrimSpace(os.Getenv("OTEL_TRACES_SAMPLER_ARG"))
	if arg == "" {
		return 1
	}
	ratio, err := strconv.ParseFloat(arg, 64)
	if err != nil || !(ratio >= 0 && ratio <= 1) { // This form also rejects NaN.
		env.warn(fmt.Errorf("OTEL_TRACES_SAMPLER_ARG: %q is not a ratio from 0 to 1; 1 is used instead", arg))
		env.hide("OTEL_TRACES_SAMPLER_ARG")
		return 1
	}
	return ratio
}
