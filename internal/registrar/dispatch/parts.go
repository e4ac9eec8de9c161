package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	keepLoose = 2 * time.Minute // How long a part waits for its run, or for the next part.
	maxLoose  = 1024            // How many parts may.
)

// A partTable stores the parts of large requests. A client uploads them before it adds their run. Until then they are
// loose, and expire if the run never comes.
type partTable struct {
	round *round

	loose map[identity.UUID]time.Time // The parts that no run names, and since when.
}

func newPartTable(rd *round) *partTable {
	return &partTable{round: rd, loose: make(map[identity.UUID]time.Time)}
}

// adopt takes a stored part for loose, until a run turns out to name it.
func (pt *partTable) adopt(n *store.Note) { pt.loose[n.ID] = pt.round.now }

// attach records that a run names the parts, so that they no longer expire.
func (pt *partTable) attach(ids []identity.UUID) {
	for _, id := range ids {
		delete(pt.loose, id)
	}
}

// areLoose reports whether all of the parts have been uploaded, and still wait for their run.
func (pt *partTable) areLoose(ids []identity.UUID) bool {
	return !slices.ContainsFunc(ids, func(id identity.UUID) bool { return pt.loose[id].IsZero() })
}

// upload stores one part of a large request. The part is loose until a run refers to it. Loose parts are limited in
// number, and at their maximum size must fit into free, the bytes that the queue has left. Each upload restarts the
// expiry of the request's earlier parts, so that a slow transfer can finish. An empty answer means success.
func (pt *partTable) upload(p *queue.Part, free int64) queue.Answer {
	loose := len(pt.loose)
	switch {
	case pt.round.entries[p.ID] != nil:
		// The part is already stored, so the client repeated its upload.
		return queue.Answer{}
	case p.ID == identity.UUID{} || len(p.Data) > queue.MaxPart:
		return refusal(queue.Invalid, "a part needs an id, and may have %d bytes", queue.MaxPart)
	case loose >= maxLoose || int64(loose*queue.MaxPart) > free:
		return refusal(queue.Full, "the queue has no room for a large request now; wait, or raise --history-size of the registrars")
	}
	pt.round.write(&store.Entry{Note: &store.Note{ID: p.ID, Kind: store.NotePart, Data: p.Data}})
	pt.loose[p.ID] = pt.round.now
	for _, id := range p.Earlier {
		if _, isLoose := pt.loose[id]; isLoose {
			pt.loose[id] = pt.round.now
		}
	}
	return queue.Answer{}
}

// fetch answers with the data of one part of a large request. The part must already have been read from the store into
// pt.round. fetch refuses an id that is missing, deleted (Released), or belongs to another kind of entry.
func (pt *partTable) fetch(id identity.UUID) queue.Answer {
	if e := pt.round.entries[id]; e != nil && isPart(e) && !e.Released {
		return queue.Answer{Data: e.Note.Data}
	}
	return refusal(queue.Unknown, "the store has lost a part of the request")
}

// release removes the parts of a request.
func (pt *partTable) release(ids []identity.UUID) {
	for _, id := range ids {
		pt.round.deleteNote(&store.Note{ID: id, Kind: store.NotePart})
	}
}

// releaseLoose deletes those of the uploaded request parts ids that are still loose, which means that no run refers to
// them.
func (pt *partTable) releaseLoose(ids ...identity.UUID) {
	for _, id := range ids {
		if _, isLoose := pt.loose[id]; isLoose {
			pt.round.deleteNote(&store.Note{ID: id, Kind: store.NotePart})
			delete(pt.loose, id)
		}
	}
}

// expire deletes the uploaded parts of large requests that no run claimed within keepLoose.
func (pt *partTable) expire() {
	for id, since := range pt.loose {
		if pt.round.now.Sub(since) > keepLoose {
			pt.releaseLoose(id)
		}
	}
}

func isPart(e *store.Entry) bool { return e.Note != nil && e.Note.Kind == store.NotePart }
