package runs

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// Clients of earlier releases, and the cancels of package cluster, look for a queued run on a node. A manager relays
// what they ask to the queue of the registrars.

const (
	standInFor  = 10 * time.Second // How long a stand-in waits for a cancel.
	maxStandIns = 1024
)

// findStored returns a run that this manager lacks if it is from the queue of the registrars, and may be there or
// elsewhere.
func (m *Manager) findStored(ctx context.Context, id identity.UUID) (run journal.Run, ok bool) {
	run, err := Client{Node: m.node}.Find(ctx, id.String())
	return run, err == nil && run.Stored && run.Node != m.node.ID().Node
}

// asOwn returns run as a client sees it that needs a node for each run.
func (m *Manager) asOwn(run journal.Run) journal.Run {
	if IsStored(&run) {
		run.Node = m.node.ID().Node
	}
	return run
}

// relayAttach serves a reader while run waits in the queue, and then tells it where to go.
func (m *Manager) relayAttach(ctx context.Context, c *cluster.Child[journal.Run, cluster.None, update], run journal.Run, v View) error {
	first := m.asOwn(run)
	first.State = journal.RunQueued // With another state, the reader would not follow the run.
	if err := c.Started(ctx, first); err != nil {
		return err
	}
	reading, left := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer left()
	wg.Go(func() {
		defer left()
		for range c.All(reading) { // This loop ends when the reader leaves.
		}
	})
	var err error
	if !v.NoFollow {
		run, err = Client{Node: m.node}.awaitStored(reading, run, !v.OnlyEnd, Reader{})
	}
	if err == nil {
		err = c.Send(reading, update{End: &End{Run: m.asOwn(run)}, Moved: !IsStored(&run)})
	}
	if err != nil && reading.Err() == nil {
		return err
	}
	<-reading.Done()
	return context.Cause(ctx)
}

// relayCancel cancels a run that findStored has returned.
func (m *Manager) relayCancel(ctx context.Context, run journal.Run, c cancellation) (journal.Run, error) {
	c.By = cmp.Or(c.By, caller(ctx))
	return Client{Node: m.node}.cancel(ctx, run, c)
}

// relayBatchCancel is cancelBatch, and also cancels the runs of the batch that wait in the queue.
func (m *Manager) relayBatchCancel(ctx context.Context, b batchCancellation) (batchCanceled, error) {
	var stored queue.Answer
	var failure error
	b.Wave = cmp.Or(b.Wave, identity.New())
	if b.OnlyQueued && b.Batch != (identity.UUID{}) {
		stored, failure = Client{Node: m.node}.cancelStored(ctx, b.kept(caller(ctx)))
	}
	answer, err := m.cancelBatch(ctx, b)
	answer.Runs += stored.Count
	return answer, cmp.Or(err, failure)
}

// standIn opens a request that stands for the queued runs of s, or lets it last longer. It answers on reply if there is
// one now. m.mu is held.
func (m *Manager) standIn(s queue.Selection, reply string) {
	if _, ok := m.standIns[s]; !ok {
		if len(m.standIns) >= maxStandIns {
			return
		}
		ctx, end, err := m.node.BeginRequest(m.stopped, s.Owner, cmp.Or(s.Run, identity.New()))
		if err != nil {
			return
		}
		m.working.Go(func() { m.keepStandIn(ctx, s, end) })
	}
	m.standIns[s] = time.Now().Add(standInFor)
	_ = Client{Node: m.node}.queueClient().Bus.Publish(reply, "", []byte{1}) // Without it, the search has a doubt.
}

// keepStandIn waits for a cancel of the stand-in for s, whose request has ctx, and calls end when that is over.
func (m *Manager) keepStandIn(ctx context.Context, s queue.Selection, end func()) {
	for left := standInFor; left > 0; {
		isCanceled := sleep.For(ctx, left) != nil
		if isCanceled {
			m.cancelFor(s, cancellationOf(ctx, s.Run))
		}
		m.mu.Lock()
		if left = time.Until(m.standIns[s]); isCanceled || left <= 0 {
			left = 0
			delete(m.standIns, s)
			end()
		}
		m.mu.Unlock()
	}
}

// cancelFor carries out the cancel of a stand-in for s, if it has had one. The canceller waits for the end of the
// stand-in, so this goes on until it has succeeded.
func (m *Manager) cancelFor(s queue.Selection, request *cancellation) {
	if request == nil {
		return
	}
	c := Client{Node: m.node, Kill: request.Kill}
	try := func() error {
		if s.Run != (identity.UUID{}) {
			_, err := c.cancel(m.stopped, journal.Run{ID: s.Run, State: journal.RunQueued, Stored: true}, *request)
			return err
		}
		cancel := request.kept()
		cancel.Owner = s.Owner
		_, err := c.cancelStored(m.stopped, cancel)
		if err == nil {
			_, err = c.cancelAssigned(m.node.As(m.stopped, request.By.Name, identity.New()), s.Owner, request.Reason)
		}
		return err
	}
	for try() != nil && sleep.For(m.stopped, silentPause) == nil {
	}
}
