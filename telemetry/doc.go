// Package telemetry defines the names of Tandem's spans, metrics and attributes, and how a trace travels in a
// frame. Programs need it only to refer to those names, for example in a sampler or a metric view. It uses
// only the OpenTelemetry API. The program chooses an SDK; without one, telemetry costs next to nothing.
// Package telemetry/sampling has a sampler for the SDK that keeps cancels.
package telemetry
