package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/telemetry"
	"github.com/tandem-actors/tandem/transport"
)

// Ready returns nil while a load balancer should send work to the node. It is [Node.Err], except that
// a lost connection to NATS counts only after ResumeGrace. Until then, work waits for the connection.
// So nodes do not all turn unready together when their only NATS server restarts.
func (n *Node) Ready() error {
	err := n.Err()
	if !errors.Is(err, transport.ErrDisconnected) {
		return err
	}
	for _, b := range []transport.Bus{n.engine.Bus, n.control} {
		if o, ok := b.(interface{ Outage() time.Duration }); !ok || o.Outage() >= n.cfg.ResumeGrace {
			return err
		}
	}
	return nil
}

// health is what a node needs for the metrics about its connections.
type health struct {
	hasJoined atomic.Bool // Once true, the buses and the fabric are set and may be read.
	callback  metric.Registration
}

// measureHealth reports the node's connections whenever metrics are collected, until it disconnects.
func (n *Node) measureHealth() error {
	api := n.cfg.MeterProvider.Meter(telemetry.Instrumentation)
	// Metric: 1 while the node has no connection to NATS.
	disconnected, err := api.Int64ObservableUpDownCounter(telemetry.MetricDisconnected,
		metric.WithUnit("{node}"), metric.WithDescription("Nodes of this process that have no connection to NATS."))
	if err != nil {
		return err
	}
	expiry, err := api.Int64ObservableGauge(telemetry.MetricCertificateExpiry,
		metric.WithUnit("s"), metric.WithDescription("When the certificate or one of its authorities expires, in Unix time."))
	if err != nil {
		return err
	}
	n.health.callback, err = api.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		if !n.health.hasJoined.Load() {
			o.ObserveInt64(disconnected, 1)
			return nil
		}
		var lost int64
		if errors.Is(errors.Join(n.engine.Bus.Err(), n.control.Err()), transport.ErrDisconnected) {
			lost = 1
		}
		o.ObserveInt64(disconnected, lost)
		if cert := n.fabric.TLS.Expiring(); cert != nil {
			o.ObserveInt64(expiry, cert.NotAfter.Unix())
		}
		return nil
	}, disconnected, expiry)
	return err
}
