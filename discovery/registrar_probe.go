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

// runProbe asks three sources whether an instance is alive: the instance itself, the ring of all processes, and the
// brokers, which know its subscriptions. An answer from the instance is decisive. Otherwise the result says which
// other source still sees it.
//
// A question costs the brokers much, so they are asked only when the first try has failed, beside the second one.
func (r *Registrar) runProbe(p probe) probeResult {
	// The other sources get the time of one try, because a registrar that asked for a vote does not wait much longer.
	begun := time.Now()
	deadline := begun.Add(r.requester.Timeout(probeWait, 1))
	ctx, stop := context.WithCancel(r.done)
	defer stop()
	firstTry, endTry := context.WithTimeout(ctx, probeWait)
	defer endTry()
	if p.hasFailed {
		endTry()
	}
	var isMember, holds, isCutShort bool
	known := r.cfg.Oracle == nil // Then no broker is asked, so no answer is missing.
	var wg sync.WaitGroup
	wg.Go(func() {
		if isMember = r.answersPing(p); isMember {
			stop() // The brokers' answer is no longer needed.
		}
	})
	wg.Go(func() {
		<-firstTry.Done()
		if !known && ctx.Err() == nil {
			holds, known = r.cfg.Oracle.Holds(ctx, r.subjects.Probe(p.node.UUID))
		}
		isCutShort = !known && ctx.Err() != nil
	})
	answer, err := r.requester.Probe(r.done, p.node.UUID, identity.UUID{}, p.tries)
	if err == nil {
		stop() // The answer makes the other sources irrelevant.
		wg.Wait()
		return probeResult{probe: p, answer: answer.Update}
	}
	isAskedLate := !p.hasFailed && time.Since(begun) >= probeWait
	endTry()
	defer time.AfterFunc(time.Until(deadline), stop).Stop()
	wg.Wait()
	// Only a timeout or a refusal is evidence of death. After any other error, the probe is inconclusive.
	res := probeResult{probe: p, dead: errors.Is(err, fault.ErrUnreachable), noResponders: isRefused(err), reason: clip(rootCause(err).Error())}
	switch {
	case isMember:
		res.seenBy = "the membership"
	// External brokers may not say who subscribes. But a probe that was not refused had a subscriber.
	case holds, !known && !res.noResponders:
		res.seenBy = sourceBrokers
	// Only a later try was refused, which left the brokers no time. Waiting for them would delay the result, and the first
	// try had a subscriber. The next probe asks them at once.
	case isAskedLate && isCutShort:
		res.seenBy = sourceBrokers
	}
	return res
}

// sourceBrokers names the brokers in the reason why an instance is suspect.
const sourceBrokers = "a broker"

// rootCause returns the innermost error of err. The outer ones name the node, which an event does already.
func rootCause(err error) error {
	for u := errors.Unwrap(err); u != nil; u = errors.Unwrap(err) {
		err = u
	}
	return err
}
