package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/fitness"
)

var errMinority = finding.CutLink.Errorf("its NATS server is not linked to those of the other registrars")

// maxWitnesses is how many reports in a round are enough to know that another server works.
const maxWitnesses = 16

// A fitnessMonitor finds out whether its registrar can serve, and tells the other registrars and the nodes. It uses the
// registry's connection, on which publishing never waits. A message that is lost is repeated in the next round.
type fitnessMonitor struct {
	r       *registrar
	realm   fitness.Realm
	disk    *fitness.Disk
	warner  fitness.Warner
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex // Guards what follows.
	judge     fitness.Judge
	witnesses int // How many nodes have said in this round that another server works.
}

// startFitness starts r.fitness. Its subscriptions end when the bus closes.
func (r *registrar) startFitness() error {
	m := &fitnessMonitor{r: r, realm: fitness.Realm(r.cfg.Realm), disk: fitness.NewDisk(r.cfg.StateDir)}
	if _, err := r.bus.Subscribe(m.realm.Reports(), "", m.receiveReport); err != nil {
		return err
	}
	if r.broker != nil {
		if _, err := r.bus.Subscribe(m.realm.Questions(r.broker.ID()), "", m.answerNode); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.running.Go(func() {
		for sleep.For(ctx, fitness.Round) == nil {
			m.round()
		}
	})
	r.fitness = m
	return nil
}

// close ends the rounds, but does not wait for m.disk.
func (m *fitnessMonitor) close() {
	m.stop()
	m.running.Wait()
	m.r.cfg.Fitness.Set(fitness.Verdict{}) // No node should move to a registrar that stops.
}

func (m *fitnessMonitor) receiveReport(_, _ string, data []byte) {
	var report fitness.Report
	if json.Unmarshal(data, &report) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge.Receive(report)
}

// answerNode tells a node the verdict, and notes if the node has found another server that works.
func (m *fitnessMonitor) answerNode(_, reply string, question []byte) {
	answer := m.r.cfg.Fitness.Verdict().Answer()
	if string(question) == fitness.OtherWorks {
		m.mu.Lock()
		m.judge.NoteOtherWorks()
		if m.witnesses++; m.witnesses > maxWitnesses {
			answer = "" // The node then ends its reports, and their connection.
		}
		m.mu.Unlock()
	}
	if reply != "" {
		_ = m.r.bus.Publish(reply, "", []byte(answer))
	}
}

// round gets a decision, and carries it out.
func (m *fitnessMonitor) round() {
	r, o := m.r, m.observe()
	m.mu.Lock()
	if r.copies != nil && r.copies.view.Load().otherWorks() { // The table tells that even across a cut.
		m.judge.NoteOtherWorks()
	}
	d := m.judge.Decide(o)
	m.witnesses = 0
	m.mu.Unlock()
	before := r.cfg.Fitness.Trouble()
	r.cfg.Fitness.Set(d.Verdict)
	if data, err := json.Marshal(d.Report); err == nil && len(o.Linked) > 0 {
		_ = r.bus.Publish(m.realm.Reports(), "", data)
	}
	if r.broker != nil {
		for _, group := range m.warner.Next(d.Verdict, r.broker.Clients()) {
			_ = r.bus.Publish(m.realm.Warnings(group), "", []byte(r.broker.ID()))
		}
	}
	r.bus.setStandby(d.IsStandby)
	r.data.setStandby(d.IsStandby)
	if d.StepsDown {
		r.history.StepDown()
	}
	if (before == nil) != (d.Verdict.Trouble == nil) {
		m.running.Go(func() { m.logChange(d.Verdict.Trouble) }) // The log may be on the disk that hangs.
	}
}

func (m *fitnessMonitor) logChange(trouble error) {
	if trouble == nil {
		// Log: The fault has ended. Nodes that have left stay where they are.
		m.r.cfg.Logger.Info("registrar can serve again")
		return
	}
	// Log: Nodes and clients [move to another server](machines.md#when-a-server-cannot-serve) if one works. Check what
	// `error` names: the disk, the database, or the other servers and the network between them.
	m.r.cfg.Logger.Warn("registrar cannot serve", slog.Any("error", trouble))
}

// observe returns the state of the registrar, without waiting for the disk or the network.
func (m *fitnessMonitor) observe() fitness.Observation {
	r := m.r
	s, g := r.discovery.Status(), r.group()
	r.nodeCount.Store(int64(s.Nodes + s.Suspects)) // Here, because these rounds go on while the store does not answer.
	o := fitness.Observation{ID: s.ID, Name: r.cfg.Name, Linked: r.linked(s), Leads: r.history.Leads(), Fault: r.history.Usable()}
	if r.copies != nil { // They need no majority. It only matters whether there is another.
		o.Size = min(2, max(len(g.List.Names), len(o.Linked)+1))
		return o
	}
	// The size from gossip counts only up to three, because it includes registrars that were replaced.
	o.Size = max(g.Voters, min(g.Size, 3), len(o.Linked)+1)
	if split := r.mesh.split.Load(); split != nil && split.isMinority {
		o.Fault = cmp.Or(o.Fault, errMinority)
	}
	if o.Size > 1 && r.cfg.StateDir != "" {
		o.Disk = m.disk.Check()
	}
	return o
}

// linked returns the other live registrars in s, without those whose built-in NATS is not linked to this one's.
func (r *registrar) linked(s discovery.Status) (ids []identity.UUID) {
	for _, other := range groupOf(s).Others {
		ids = append(ids, other.ID)
	}
	for member, server := range otherBrokers(s) {
		if r.broker != nil && !r.broker.IsLinked(server) {
			ids = slices.DeleteFunc(ids, func(id identity.UUID) bool { return id == member.ID })
		}
	}
	return ids
}
