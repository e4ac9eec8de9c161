package machines

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history"
)

// expire removes the ephemeral machines that have been gone for their time, and have no open runs (M6). After a failure,
// the next call tries again.
func (t *Tracker) expire(ctx context.Context, now time.Time) {
	state := t.cfg.Service.State
	roster := state.Roster()
	if !slices.ContainsFunc(roster.Machines, func(m enroll.Machine) bool { return m.RemoveAfter > 0 || m.Removal.IsExpiry() }) {
		return
	}
	t.reportExpired(roster)
	ctx, stop := context.WithTimeout(ctx, storeTimeout)
	defer stop()
	gone, err := t.releaseRecords(ctx, t.overdue(roster, now), now)
	if err == nil && len(gone) > 0 {
		err = state.Expire(gone)
	}
	hasOld := slices.ContainsFunc(roster.Machines, func(m enroll.Machine) bool { return m.MayBeForgotten(now) })
	if err == nil && hasOld && t.absences.areServersBack() {
		err = state.ForgetExpired(ctx)
	}
	if err != nil {
		t.cfg.Logger.Debug("ephemeral machines not removed", slog.String("error", err.Error()))
	}
}

// reportExpired calls OnExpired. It reads the roster, because another server may have removed the machines.
func (t *Tracker) reportExpired(roster *enroll.Roster) {
	names := make(map[string]bool)
	for _, m := range roster.Machines {
		if m.Removal.IsExpiry() {
			names[m.Name] = true
		}
	}
	if len(names) > 0 && t.cfg.OnExpired != nil {
		t.cfg.OnExpired(names)
	}
}

// overdue returns the ephemeral machines of which this server has seen no node for their time.
func (t *Tracker) overdue(roster *enroll.Roster, now time.Time) (due []*enroll.Machine) {
	live, isHere := t.liveNodes(), make(map[string]bool)
	t.mu.Lock()
	for node := range live {
		isHere[t.descriptions[node].KeyHash] = true
	}
	for hash := range t.unsaved { // Its record may lack a node.
		isHere[hash] = true
	}
	for l := range t.present { // The connection of a machine without power may stay open for minutes.
		_, isLive := live[l.Node]
		isHere[l.Machine] = isHere[l.Machine] || isLive
	}
	t.mu.Unlock()
	var gone []string
	for _, m := range roster.Machines {
		isNeeded := isHere[m.Hash] || roster.HasClones(m.Hash) // Its clones would be removed with it.
		if m.RemoveAfter > 0 && !m.IsRemoved() && !isNeeded {
			gone = append(gone, m.Hash)
		}
	}
	t.absences.advance(now, gone, lacksServer(t.cfg.Service.Recent().Others(""), live))
	for _, hash := range gone {
		if m := roster.Find(hash); t.absences.hasLasted(hash, m.RemoveAfter) {
			due = append(due, m)
		}
	}
	return due
}

// lacksServer reports whether one of servers has no node that answers.
func lacksServer(servers []enroll.Server, live map[identity.UUID]discovery.NodeRecord) bool {
	for _, n := range live {
		servers = slices.DeleteFunc(servers, func(s enroll.Server) bool { return n.State == discovery.StateUp && n.Node.Name == s.Node() })
	}
	return len(servers) > 0
}

// releaseRecords returns those of due that the store has nothing against removing, and deletes their records. That write
// also proves that this server is not cut off from the store.
func (t *Tracker) releaseRecords(ctx context.Context, due []*enroll.Machine, now time.Time) (gone []*enroll.Machine, _ error) {
	notes, err := t.readRecords(ctx, due)
	if err != nil || len(due) == 0 {
		return nil, err
	}
	live := t.liveNodes()
	var deleted []history.MachineNote
	for i, note := range notes {
		nodes := parseRecord(note.Data).Nodes
		if slices.ContainsFunc(nodes, func(s observation) bool { // Another server may have seen more.
			_, isLive := live[s.Node.UUID]
			return isLive || now.Sub(s.Seen).Abs() < due[i].RemoveAfter
		}) {
			continue
		}
		switch isIdle, err := t.areSettled(ctx, nodes); {
		case err != nil:
			return nil, err
		case isIdle:
			note.Data = nil
			gone, deleted = append(gone, due[i]), append(deleted, note)
		}
	}
	return gone, t.cfg.Store.WriteMachineNotes(ctx, deleted)
}

// areSettled reports whether none of nodes has an open run.
func (t *Tracker) areSettled(ctx context.Context, nodes []observation) (bool, error) {
	for _, s := range nodes {
		if isBusy, err := t.cfg.Store.HasOpenRuns(ctx, s.Node.UUID); isBusy || err != nil {
			return false, err
		}
	}
	return true, nil
}
