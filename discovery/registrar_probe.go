package discovery

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// ConnectionPrefix begins the name of a node's connection for the registry. The node's uuid
// follows. When such a connection ends, brokers tell registrars its name.
const ConnectionPrefix = "tandem:"

// The pauses between attempts to get the broker's reports. They grow, because an external broker may never send any.
const (
	minAdvisoryRetry = 5 * time.Second
	maxAdvisoryRetry = 5 * time.Minute
)

// advisoriesOn is the value of Status.Advisories while the broker reports closed connections.
const advisoriesOn = "on"

// hasAdvisories reports whether the broker reports closed connections.
func (r *Registrar) hasAdvisories() bool { return *r.advisories.Load() == advisoriesOn }

// watchDisconnects subscribes to the broker's reports of closed connections, each of which triggers a probe of its
// node. It records in r.advisories whether that worked. A failure is not fatal, because missed heartbeats reveal a
// dead node too, only later.
func (r *Registrar) watchDisconnects() (stop func(), isOn bool) {
	if r.cfg.Disconnects == nil {
		r.advisories.Store(new("off: the bus does not report closed connections"))
		return nil, false
	}
	stop, err := r.cfg.Disconnects(func(connection string) {
		name, ok := strings.CutPrefix(connection, ConnectionPrefix)
		// Connections with other names are not those of a node's registry client.
		if node, err := uuid.Parse(name); ok && err == nil {
			r.enqueue(input{message: &message{Kind: kindEvidence, Node: node}})
		}
	})
	if err != nil {
		r.advisories.Store(new("off: " + err.Error()))
		return nil, false
	}
	r.advisories.Store(new(advisoriesOn))
	return stop, true
}

// retryDisconnects repeats watchDisconnects until it works, because no node is paced until then (rule 22). The broker
// may only have been busy with nodes that reconnect. It returns when the registrar closes.
func (r *Registrar) retryDisconnects() {
	defer close(r.retried)
	// Log: NATS does not report closed connections, so killed nodes are noticed later and
	// [large clusters](how-it-works.md#large-clusters) send more heartbeats. The registrar keeps trying.
	r.cfg.Logger.Info("advisories are off", slog.String("reason", strings.TrimPrefix(*r.advisories.Load(), "off: ")))
	for pause := minAdvisoryRetry; sleep.For(r.done, pause) == nil; pause = min(2*pause, maxAdvisoryRetry) {
		stop, isOn := r.watchDisconnects()
		if !isOn {
			continue
		}
		r.onLoop(func() {
			r.core.hasAdvisories = true
			if r.gossip != nil {
				r.gossip.greetAll()
			}
			// Log: NATS now reports closed connections, after `advisories are off`.
			r.cfg.Logger.Info("advisories are on")
		})
		<-r.done.Done()
		stop()
		return
	}
}

// runProbe asks three sources concurrently whether an instance is alive: the instance itself, the brokers, which
// know its subscriptions, and the ring of all processes. An answer from the instance is decisive. Otherwise the
// result says which other source still sees it.
func (r *Registrar) runProbe(ctx context.Context, p probe) probeResult {
	res := probeResult{probe: p}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var seenBy string
	var known bool
	var wg sync.WaitGroup
	wg.Go(func() { seenBy, known = r.seenBy(ctx, p) })
	answer, err := r.requester.Probe(ctx, p.node.UUID, identity.UUID{}, p.tries)
	if err == nil {
		stop() // The answer makes the other sources irrelevant.
		res.answer = answer.Update
	}
	wg.Wait()
	if err != nil {
		// Only a timeout or a refusal is evidence of death. After any other error, the probe is inconclusive.
		res.noResponders = isRefused(err)
		res.dead = errors.Is(err, fault.ErrUnreachable)
		res.reason = clip(rootCause(err).Error())
		res.seenBy = seenBy
		// The brokers did not say who subscribes. But the probe was not refused, so it had a subscriber.
		if res.seenBy == "" && !known && !res.noResponders {
			res.seenBy = sourceBrokers
		}
	}
	return res
}

// sourceBrokers names the brokers in the reason why an instance is suspect.
const sourceBrokers = "a broker"

// seenBy returns the source that sees an instance, the ring or the brokers, or "" if neither does. known is false
// if the brokers did not report their subscriptions, which external brokers may not do. seenBy takes no longer
// than one try of a probe, because a registrar that asked for a vote does not wait much longer.
func (r *Registrar) seenBy(ctx context.Context, p probe) (source string, known bool) {
	ctx, stop := context.WithTimeout(ctx, r.requester.Timeout(probeWait, 1))
	defer stop()
	var isMember, holds bool
	known = true // Without an oracle, no broker is asked, so no answer is missing.
	var wg sync.WaitGroup
	if r.cfg.Oracle != nil {
		wg.Go(func() { holds, known = r.cfg.Oracle.Holds(ctx, r.subjects.Probe(p.node.UUID)) })
	}
	if isMember = r.answersPing(p); isMember {
		stop() // The brokers' answer is no longer needed.
	}
	wg.Wait()
	switch {
	case isMember:
		return "the membership", true
	case holds:
		return sourceBrokers, true
	default:
		return "", known
	}
}

// rootCause returns the innermost error of err. The outer ones name the node, which an event does already.
func rootCause(err error) error {
	for u := errors.Unwrap(err); u != nil; u = errors.Unwrap(err) {
		err = u
	}
	return err
}
