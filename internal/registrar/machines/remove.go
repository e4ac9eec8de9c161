package machines

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/transport"
)

// Removed says how far the removal of a machine has come. What is left ends by itself.
type Removed struct {
	Name   string `json:"name"`
	ID     string `json:"id"`
	Untold string `json:"untold,omitempty" doc:"Which servers have not heard of it. They admit the machine until they do."`
	// Unsettled is empty if its runs are lost, or wait for their next attempt.
	Unsettled    string   `json:"unsettled,omitempty" doc:"Why its runs are not settled yet."`
	ValidToken   string   `json:"valid_token,omitempty" doc:"The id of the token with which it has joined, if that is still valid."`
	HadSharedKey bool     `json:"had_shared_key,omitempty" doc:"Whether it has had the shared key, of which there may be a copy."`
	Clones       []string `json:"clones,omitempty" doc:"The names of the clones that were kept or removed, as the request has chosen."`
}

// Remove revokes the key of the machine with that id, tells the other servers, and declares the machine's runs lost. It
// may be repeated, so it also finds a removed machine, but prefers an active one. The error matches
// [enroll.ErrNoMachine] if there is neither.
//
// Once the key is revoked, further failures are only reported in the result, because the work continues in the
// background. The result also names the machine's join token if that could still be used to join again.
func (t *Tracker) Remove(ctx context.Context, id string, why enroll.Removal) (Removed, error) {
	state := t.cfg.Service.State
	all := state.Roster().Machines
	i := slices.IndexFunc(all, func(m enroll.Machine) bool { return m.ID() == id && !m.IsRemoved() }) // Ids may coincide.
	if i < 0 {
		i = slices.IndexFunc(all, func(m enroll.Machine) bool { return m.ID() == id })
	}
	if i < 0 {
		return Removed{}, enroll.ErrNoMachine
	}
	reading, stopReading := context.WithTimeout(ctx, time.Second) // The removal does not depend on the store.
	defer stopReading()
	live := t.liveNodes()
	// Get the machine's name and state before the removal changes them. describe returns an entry even if the store
	// fails.
	before, _ := t.describe(reading, []*enroll.Machine{&all[i]}, live)
	// WasUp records that the machine still ran, and so may try to rejoin. A node that has stopped answering is listed
	// as absent, but may only be frozen, so it counts too while it is among the live nodes.
	why.WasUp = before[0].State != Absent || slices.ContainsFunc(before[0].Nodes, func(n identity.NodeID) bool {
		_, isLive := live[n.UUID]
		return isLive
	})
	m, err := t.cfg.Service.Remove(all[i].Hash, why)
	if err != nil {
		return Removed{}, err
	}
	result := Removed{Name: before[0].Name, ID: id, HadSharedKey: m.HadSharedKey}
	if slices.ContainsFunc(t.cfg.Service.Recent().Tokens, func(k enroll.Token) bool { return k.ID() == m.Token && !k.IsRevoked && !k.HasExpired(time.Now()) }) {
		result.ValidToken = m.Token
	}
	telling, stopTelling := context.WithTimeout(ctx, enroll.TellTimeout)
	defer stopTelling()
	if err := state.Tell(telling); err != nil {
		result.Untold = err.Error()
	}
	// Evict the machine's nodes, declare their runs lost, and delete its record.
	if err := t.settle(ctx, []*enroll.Machine{&m}); err != nil {
		result.Unsettled = err.Error()
	}
	return result, nil
}

// A removal resets direct connections resetCount times, because a node may be changing its broker just then.
const (
	resetCount    = 3
	resetInterval = 4 * time.Second
)

// resets says when nodes are told to close their direct connections. Many removals share them.
type resets struct {
	left int
	next time.Time
}

// plan schedules resetCount rounds in which nodes close their direct connections to each other, which cuts off removed
// machines. One round is not enough, because a node may miss it while it changes its broker. With isUrgent, the first
// round is due at once, even if the previous one was less than resetInterval ago.
func (r *resets) plan(isUrgent bool) {
	r.left = resetCount
	if isUrgent {
		r.next = time.Time{}
	}
}

// planFor calls plan if an operator has removed a machine. One that has expired is no threat, and is not worth slowing
// all nodes down.
func (r *resets) planFor(removal enroll.Removal, isUrgent bool) {
	if !removal.IsExpiry() {
		r.plan(isUrgent)
	}
}

// take reports whether it is time to tell the nodes to close their direct connections to each other, which cuts off
// removed machines. If so, it counts that as done, and schedules the next. A node may miss the message, so it is sent
// several times, and r.left counts the remaining ones.
func (r *resets) take(now time.Time) bool {
	if r.left == 0 || now.Before(r.next) {
		return false
	}
	r.left, r.next = r.left-1, now.Add(resetInterval)
	return true
}

// disconnectRemoved disconnects the nodes of removed machines from this server's broker, and records them so that their
// runs are declared lost. Direct connections between nodes bypass the broker, so all live nodes are also told to reset
// those. A series of resets starts when a removal is first seen, and whenever a removed machine is found connected. One
// reset is not enough, because a node may miss it while it changes its broker.
func (t *Tracker) disconnectRemoved() {
	roster := t.cfg.Service.State.Roster()
	if !slices.ContainsFunc(roster.Machines, func(m enroll.Machine) bool { return m.IsRemoved() }) {
		return
	}
	logins, now := loginsAt(t.cfg.Broker), time.Now()
	var labels []string
	t.mu.Lock()
	for _, m := range roster.Machines {
		// isSettled has a key for each removal seen so far. false means that the cleanup is still to be done.
		if _, isKnown := t.isSettled[m.Hash]; m.IsRemoved() && !isKnown {
			// Log: The machine can no longer connect to this server. Its runs become lost.
			t.cfg.Logger.Info("machine removed", slog.String("name", m.Name), slog.String("id", m.ID()), slog.String("by", m.Removal.By), slog.String("reason", m.Removal.Reason))
			t.isSettled[m.Hash] = false
			// A machine that was running may still have connections. With true, the first reset is due at once, without
			// the usual pause after the previous one.
			t.resets.planFor(m.Removal, m.Removal.WasUp)
		}
	}
	for _, l := range logins {
		if m := roster.Find(l.Machine); m != nil && m.IsRemoved() {
			// The broker knows each connection by a label.
			labels = append(labels, l.Label())
			// The node's id is enough to declare its runs lost, so its record can be empty.
			t.addUnsaved(l.Machine, t.observe(l.Node, new(discovery.NodeRecord), now))
			t.resets.planFor(m.Removal, true)
		}
	}
	isDue := t.resets.take(now)
	t.mu.Unlock()
	t.cfg.Broker.Disconnect(labels...)
	if !isDue {
		return
	}
	// Tell every node, because the machine may have connections under uuids that no record has any more.
	for id := range t.liveNodes() {
		_ = transport.ResetDirect(t.cfg.Bus, t.cfg.Realm, id) // It fails only while this server has no connection.
	}
}

// settle evicts the nodes of removed machines, declares their runs lost, and deletes their records. A machine's nodes
// are known from its stored record, and from t.unsaved, which has what this server saw but has not stored yet. t.mu is
// not held meanwhile. If further nodes appear in t.unsaved in that time, they stay there for the next pass.
func (t *Tracker) settle(ctx context.Context, removed []*enroll.Machine) error {
	notes, err := t.readRecords(ctx, removed)
	if err != nil {
		return err
	}
	for i, m := range removed {
		t.mu.Lock()
		unsaved := t.unsaved[m.Hash]
		t.mu.Unlock()
		if err := t.settleOne(ctx, m, notes[i], unsaved); err != nil {
			return err
		}
		t.mu.Lock()
		t.isSettled[m.Hash] = true
		if slices.EqualFunc(unsaved.Nodes, t.unsaved[m.Hash].Nodes, observation.equalExceptTime) {
			delete(t.unsaved, m.Hash)
		}
		t.mu.Unlock()
	}
	return nil
}

// settleOne evicts the nodes of the removed machine m, and declares their runs lost. note is the stored record of its
// nodes, and unsaved has those that this server saw but has not stored yet. It deletes the stored record last, if there
// is one, so that a failed attempt can be repeated.
func (t *Tracker) settleOne(ctx context.Context, m *enroll.Machine, note history.MachineNote, unsaved record) error {
	for _, s := range parseRecord(note.Data).mergedWith(unsaved.Nodes).Nodes {
		if m.Removal.IsExpiry() { // It had no open runs, and its nodes may be back with a new key.
			break
		}
		// If this fails, the node is evicted within seconds anyway, because it has no connection.
		_, _ = t.cfg.Registry.Evict(ctx, discovery.EvictTarget{Node: s.Node.UUID, Force: true, By: m.Removal.By, Reason: "its machine was removed"})
		if err := t.cfg.Store.LoseRunsOf(s.Node.UUID, m.Removal.String()); err != nil {
			return fmt.Errorf("settle the runs of node %v: %w", s.Node, err)
		}
	}
	if note.Data == nil {
		return nil
	}
	// Writing a note without data deletes the record.
	note.Data = nil
	return t.cfg.Store.WriteMachineNotes(ctx, []history.MachineNote{note})
}
