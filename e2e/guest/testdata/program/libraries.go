package main

import (
	"expvar"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	gometrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
)

// This file is in a program that uses some of Tandem's libraries itself.
func init() {
	if os.Getenv("PUBLISH") != "" && os.Args[1] != "Main" { // That publishes it in its setup.
		expvar.NewInt("orders")
	}
	sink := gometrics.Default()
	reports = append(reports, func() {
		var names []string
		expvar.Do(func(v expvar.KeyValue) { names = append(names, v.Key) })
		show("expvar", names)
		families, err := prometheus.DefaultGatherer.Gather()
		show("prometheus", len(families), err)
		show("go-metrics", sink == gometrics.Default(), sink.ServiceName)
		show("otel", fmt.Sprintf("%T %T %T %T", otel.GetTracerProvider(), otel.GetMeterProvider(), otel.GetTextMapPropagator(), otel.GetErrorHandler()))
		show("huma", fmt.Sprintf("%T %T", huma.NewError(400, ""), huma.NewErrorWithContext(nil, 400, "")),
			slices.Sorted(maps.Keys(huma.DefaultFormats)), huma.DefaultArrayNullable, huma.ValidateStrictCasing)
	})
}
