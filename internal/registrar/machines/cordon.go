package machines

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A cordon is in the ledger. Servers send it to the nodes of the machine until their descriptions confirm it (M5).

const (
	confirmTimeout = 3 * time.Second // How long a request waits for the nodes.
	confirmPause   = 50 * time.Millisecond
)

// A Cordon says who has closed a machine to new work.
type Cordon struct {
	Since  time.Time `json:"since"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
}

// Cordoned is a machine after it was closed or opened.
type Cordoned struct {
	Machine
	Untold string `json:"untold,omitempty" doc:"Which servers have not heard of it."`
}

// SetCordon closes the machine with that id to new work, or opens it. It tells the other servers, and waits a moment for
// the machine's nodes. The error matches [enroll.ErrNoMachine] if there is no such machine.
func (t *Tracker) SetCordon(ctx context.Context, id string, c enroll.Cordon) (result Cordoned, err error) {
	state := t.cfg.Service.State
	all := state.Roster().Machines
	i := slices.IndexFunc(all, func(m enroll.Machine) bool { return m.ID() == id && !m.IsRemoved() })
	if i < 0 {
		return result, enroll.ErrNoMachine
	}
	m, err := state.SetCordon(all[i].Hash, c)
	if err != nil {
		return result, err
	}
	if c.IsOn {
		// Log: The admin in `by` has closed the machine to new work.
		t.cfg.Logger.Info("machine cordoned", slog.String("name", m.Name), slog.String("id", id), slog.String("by", c.By), slog.String("reason", c.Reason))
	} else {
		// Log: The admin in `by` has opened the machine again.
		t.cfg.Logger.Info("machine uncordoned", slog.String("name", m.Name), slog.String("id", id), slog.String("by", c.By), slog.String("reason", c.Reason))
	}
	t.scanClients(time.Now())
	t.sendCordons()
	telling, stop := context.WithTimeout(ctx, enroll.TellTimeout)
	defer stop()
	if err := state.Tell(telling); err != nil {
		result.Untold = err.Error()
	}
	result.Machine = t.awaitConfirmed(ctx, &m)
	return result, nil
}

// awaitConfirmed describes m when all its nodes have confirmed its cordon, or after confirmTimeout.
func (t *Tracker) awaitConfirmed(ctx context.Context, m *enroll.Machine) Machine {
	for deadline := time.Now().Add(confirmTimeout); ; {
		reading, stop := context.WithTimeout(ctx, time.Second)
		all, _ := t.describe(reading, []*enroll.Machine{m}, t.liveNodes()) // Without the store, the state may be unknown.
		stop()
		if len(all[0].Unconfirmed) == 0 || time.Now().After(deadline) || sleep.For(ctx, confirmPause) != nil {
			return all[0]
		}
	}
}

// addPolicy completes the description of a machine. The caller holds t.mu.
func (t *Tracker) addPolicy(m *Machine, p enroll.Policy, live map[identity.UUID]discovery.NodeRecord) {
	m.RemoveAfter = runopt.LostAfter(p.RemoveAfter).String()
	if p.Cordon.IsOn {
		m.Cordon = &Cordon{p.Cordon.At.Truncate(time.Second), p.Cordon.By, p.Cordon.Reason}
	}
	for _, n := range m.Nodes {
		obeyed := t.descriptions[n.UUID].Cordon
		isClosed := obeyed != nil && obeyed.IsOn
		if isClosed != p.Cordon.IsOn && live[n.UUID].Actors > 0 {
			m.Unconfirmed = append(m.Unconfirmed, n)
		}
	}
}

// sendCordons tells the nodes that have not confirmed the cordon of their machine.
func (t *Tracker) sendCordons() {
	machineOf := make(map[identity.UUID]string)
	t.mu.Lock()
	for node, d := range t.descriptions {
		machineOf[node] = d.KeyHash
	}
	for l := range t.present {
		machineOf[l.Node] = l.Machine
	}
	t.mu.Unlock()
	roster := t.cfg.Service.State.Roster()
	for node, hash := range machineOf {
		if m := roster.Find(hash); m != nil && t.lacksCordon(node, m.Cordon) {
			t.sendPolicy(node.String(), enroll.PolicyNotice{Hash: hash, Policy: m.Policy})
		}
	}
}

// lacksCordon reports whether the node may not have heard of c, and may be able to obey it.
func (t *Tracker) lacksCordon(node identity.UUID, c enroll.Cordon) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	d, isDescribed := t.descriptions[node]
	if !isDescribed {
		return !c.At.IsZero()
	}
	return d.Cordon != nil && d.Cordon.IsOn != c.IsOn
}

// answerPolicy answers a node that starts. The subject ends with its uuid. If this server does not know the machine, it
// leaves the answer to others.
func (t *Tracker) answerPolicy(subject, _ string, hash []byte) {
	if m := t.cfg.Service.State.Roster().Find(string(hash)); m != nil {
		t.sendPolicy(subject[strings.LastIndexByte(subject, '.')+1:], enroll.PolicyNotice{Hash: m.Hash, Policy: m.Policy})
	}
}

func (t *Tracker) sendPolicy(node string, notice enroll.PolicyNotice) {
	data, _ := json.Marshal(notice)                                          // It cannot fail.
	_ = t.cfg.Bus.Publish(enroll.PolicySubject(t.cfg.Realm, node), "", data) // It is repeated.
}
