package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/journal"
)

// A manager notes each run before its work begins. It keeps the note and the lease until the store has the end.

const (
	// noteTimeout is how long a run waits for its note.
	//
	// Limit (failures): Wait for the state directory before a run begins: {}. The node refuses the run as busy.
	noteTimeout = 5 * time.Second
	syncTimeout = 500 * time.Millisecond // How long a client waits for the sync of an end that the store lacks.
	storedPoll  = 200 * time.Millisecond // How often a manager checks which ends are stored.
	// roundsPerProbe is after how many of these checks it asks whether there is a store at all.
	roundsPerProbe = 25
	// maxMisses is how many probes in a row must find no store. A registrar may need minutes to open its own.
	maxMisses = 120
	// minNotes is how large the notes may always grow.
	//
	// Limit (failures): Ends that a node with a state directory keeps for the store: a quarter of `limits.run_memory`, and at
	// least {bytes}. The node refuses further runs as busy.
	minNotes = 32 << 20
	// maxReported is how many bytes of ends are trusted to the journal, which drops the oldest of too many reports.
	maxReported = 16 << 20
)

// An unstored is the end of a run that the store may lack.
type unstored struct {
	record     journal.RunRecord // Empty without notes.
	isDoubtful bool              // The journal may have dropped it.
}

// WithNotes makes a Manager note its runs in the directory of s, and settle those of its predecessors. s may be nil. The
// caller calls [Manager.CloseNotes] last.
func WithNotes(s *succession.Successor) Option { return func(m *Manager) { m.successor = s } }

// rememberBegin notes the new run r. m.mu is held.
func (m *Manager) rememberBegin(r *run) {
	delete(m.unstored, r.id) // A run from a backup may be here for the second time.
	if r.assignment != nil {
		m.notes.Begin(r.id, nil)
		return
	}
	record := journal.RunRecord{Run: r.Run, NoArgs: true, Key: r.record.Key, Request: r.record.Request}
	record.Run.Since = time.Now().UTC()
	record.Run.Begun = record.Run.Since
	m.notes.Begin(r.id, &record)
}

// awaitNote returns nil when the work of the runs that are noted so far may begin (R10). The error is a refusal.
func (m *Manager) awaitNote() error {
	if m.notes == nil {
		return nil
	}
	ctx, stop := context.WithTimeout(context.Background(), noteTimeout)
	defer stop()
	if m.notes.AwaitWrite(ctx) != nil {
		return fmt.Errorf("%w: this node could not note the run within %v; check the disk of its state directory", cluster.ErrBusy, noteTimeout)
	}
	return nil
}

// awaitSync waits briefly until the ends so far would outlast a power cut.
func (m *Manager) awaitSync() {
	ctx, stop := context.WithTimeout(context.Background(), syncTimeout)
	defer stop()
	_ = m.notes.AwaitSync(ctx) // The client is asked to store the end in any case.
}

// hasRoomForNotes reports whether the ends that wait for the store leave room for another run.
func (m *Manager) hasRoomForNotes() bool { return m.notes.Size() < max(minNotes, m.limits.Memory/4) }

// rememberEnd keeps the last record of a run until the store has it (R11). The caller reports it before it releases m.mu.
func (m *Manager) rememberEnd(record journal.RunRecord) {
	if m.notes == nil && m.leases[record.Run.ID] == nil {
		return
	}
	end := new(unstored)
	if m.notes != nil {
		m.notes.End(&record)
		end.record = record
	}
	m.unstored[record.Run.ID] = end
	signal(m.endsChanged)
}

// release drops the note and the lease of a run whose end is stored, or that has not begun. m.mu is held.
func (m *Manager) release(id identity.UUID) {
	m.notes.Forget(id)
	delete(m.leases, id)
	delete(m.unstored, id)
}

// watchEnds releases runs as the store gets their ends, until ctx is done. It sends again the ends that the journal may
// have dropped, and checks now and then whether there is a store at all.
func (m *Manager) watchEnds(ctx context.Context) {
	var probes storeProbes
	for round := 1; awaitSignal(ctx, m.endsChanged) && sleep.For(ctx, storedPoll) == nil; round++ {
		if round%roundsPerProbe == 1 {
			m.probeStore(ctx, &probes)
		}
		doubtful := m.releaseStored()
		stored, _ := m.dispatcher.StoreEnds(ctx, m.node.ID().Node, doubtful) // The next round repeats the others.
		m.mu.Lock()
		for _, end := range doubtful[:stored] {
			if kept := m.unstored[end.Run.ID]; kept != nil && kept.isDoubtful {
				m.release(end.Run.ID)
			}
		}
		if len(m.unstored) > 0 {
			signal(m.endsChanged)
		} else {
			probes.misses = 0
		}
		m.mu.Unlock()
	}
}

// storeProbes is what a manager has found out about the store.
type storeProbes struct {
	misses   int // How many in a row have found a registrar without one, such as that of a Go program.
	hasFound bool
}

// probeStore releases ends if the cluster has long had no store, or has never had one and the notes fill up.
func (m *Manager) probeStore(ctx context.Context, p *storeProbes) {
	ctx, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	q := m.dispatcher
	_, err := q.Bus.Request(ctx, queue.Subject(q.Realm), queue.Marshal(queue.Request{Sent: time.Now()}))
	p.hasFound = p.hasFound || err == nil
	if !errors.Is(err, cluster.ErrUnreachable) || !hasRegistrar(ctx, m.node) {
		p.misses = 0
		return
	}
	if p.misses >= maxMisses || p.misses > 0 && !p.hasFound && m.notes.Size() > minNotes/2 {
		m.releaseUnqueued()
	}
	p.misses++
}

// releaseUnqueued releases the ended runs that are not from the queue. Without a store, they would fill the notes.
func (m *Manager) releaseUnqueued() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.unstored {
		if !m.taker.held[id] {
			m.release(id)
		}
	}
}

// releaseStored releases the runs whose ends are stored. It returns the ends that the journal has either stored or dropped.
func (m *Manager) releaseStored() (doubtful []journal.RunRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	size := 0
	for _, end := range m.unstored {
		size += end.record.Size()
	}
	mayOverflow := m.notes != nil && size+m.args > maxReported // The reports of open runs have their arguments.
	for id, end := range m.unstored {
		end.isDoubtful = end.isDoubtful || mayOverflow
		switch {
		case m.taker.held[id] || !m.node.Journal().IsReported(id):
		case end.isDoubtful:
			doubtful = append(doubtful, end.record)
		default:
			m.release(id)
		}
	}
	return doubtful
}

// awaitSignal waits for a signal on c, and reports false if ctx is done first.
func awaitSignal(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// CloseNotes leaves to a successor what the store lacks. It is called once, after [Manager.Wait]. haveEnded says that all
// processes of the node's pools are gone.
func (m *Manager) CloseNotes(haveEnded bool) error {
	m.releaseStored()
	m.mu.Lock()
	isSettled := m.taker.isSettled() && m.notes.Size() == 0
	m.mu.Unlock()
	parting := notes.Stopped
	if !haveEnded {
		parting = notes.Unfinished
	} else if isSettled {
		parting = notes.Settled
	}
	if err := m.notes.Close(parting); err != nil {
		return fmt.Errorf("save the notes of runs: %w", err)
	}
	return nil
}
