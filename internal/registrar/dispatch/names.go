package dispatch

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of what is known about names.
const (
	// maxNames is for how many names the queue accepts runs without a live actor. Further names need one.
	maxNames  = 4096
	keepName  = 30 * 24 * time.Hour // How long a name is known after its last actor.
	renewName = 24 * time.Hour      // How often that is written down while it has one.
	maxLoad   = time.Hour           // How long a pool is taken to load at most.

	maxVariants = 8 // For each name. The oldest one is dropped.
	// keepVariant is how long a variant outlasts its node while other pools have the name. The newest one has not been
	// replaced by an update, so it lasts as long as a run may wait.
	keepVariant = time.Hour
	maxExists   = 256 // The most endpoints in nameData.Exists, and the most bytes of each.
)

// A nameNote is what is known about the actors with one name.
type nameNote struct {
	note *store.Note
	nameData
}

// A nameData is the data of the note of a name.
type nameData struct {
	queue.Pool           // The last declaration. Release 0.4 knows only this part.
	Variants   []variant `cbor:"32,keyasint,omitempty"` // The oldest first.
	// Exists says for the endpoints of accepted runs whether any actor is known to have had them.
	Exists map[string]bool `cbor:"33,keyasint,omitempty"`
}

// A variant is the last declaration of the pools that have the same name, endpoints and allowed owners.
type variant struct {
	queue.Pool
	Gone time.Time `cbor:"32,keyasint,omitzero"` // Since when only other nodes have the name.
}

// with returns d after the declaration p. That replaces the earlier one of its node, and those of another protocol.
func (d nameData) with(p queue.Pool) nameData {
	d.Pool = p
	isAlike := func(v variant) bool {
		return slices.Equal(v.Endpoints, p.Endpoints) && slices.Equal(v.Allow, p.Allow)
	}
	d.Variants = slices.DeleteFunc(slices.Clone(d.Variants), func(v variant) bool {
		isOutdated := p.Endpoints != nil && v.Node == p.Node && !isAlike(v)
		return isOutdated || v.NoPrograms != p.NoPrograms
	})
	if i := slices.IndexFunc(d.Variants, isAlike); i >= 0 {
		d.Variants[i] = variant{Pool: p}
	} else if p.Endpoints != nil {
		d.Variants = append(d.Variants, variant{Pool: p})
	}
	d.Variants = d.Variants[max(0, len(d.Variants)-maxVariants):]
	return d
}

// poolFor returns a pool that takes the runs of owner for an endpoint. If none does, it returns the last one and false.
func (d nameData) poolFor(owner, endpoint string) (queue.Pool, bool) {
	for _, v := range slices.Backward(append(slices.Clip(d.Variants), variant{Pool: d.Pool})) {
		if v.Allows(owner) && slices.Contains(v.Endpoints, endpoint) {
			return v.Pool, true
		}
	}
	return d.Pool, false
}

// adoptName adds the note of a name.
func (s *queueState) adoptName(n *store.Note) {
	var d nameData
	if queue.Unmarshal(n.Data, &d) != nil {
		return
	}
	if d.Variants == nil {
		d = d.with(d.Pool)
	}
	if old := s.notes.names[d.Name].note; old == nil || old.ID == n.ID || old.Changed.Before(n.Changed) {
		s.notes.names[d.Name] = nameNote{n, d}
	}
}

// writeName writes d if it has changed, and there is room.
func (s *queueState) writeName(d nameData) {
	old, isKnown := s.notes.names[d.Name]
	hasRoom := isKnown || len(s.notes.names) < maxNames
	if d.Name == "" || !hasRoom || reflect.DeepEqual(d, old.nameData) {
		return
	}
	s.adoptName(s.round.writeNote(old.note, store.NotePool, queue.Marshal(d)))
	if !isKnown {
		s.offers.refreshed = time.Time{}
	}
}

// declare records which runs a pool takes.
func (s *queueState) declare(p queue.Pool) {
	s.writeName(s.notes.names[p.Name].with(p))
	for _, endpoint := range p.Endpoints {
		if s.mayBeTypo(p.Name, endpoint) {
			s.noteEndpoint(p.Name, endpoint, true)
		}
	}
}

// noteEndpoint records that runs want an endpoint, and whether an actor is known to have it.
func (s *queueState) noteEndpoint(name, endpoint string, exists bool) {
	d := s.notes.names[name].nameData
	existed, isNoted := d.Exists[endpoint]
	isNews := !isNoted || exists && !existed
	hasRoom := isNoted || max(len(d.Exists), len(endpoint)) < maxExists
	if !isNews || !hasRoom {
		return
	}
	all := make(map[string]bool)
	maps.Copy(all, d.Exists)
	all[endpoint] = exists
	d.Name, d.Exists = name, all
	s.writeName(d)
}

// mayBeTypo reports whether runs for an endpoint were accepted without a check, and no actor has had it since.
func (s *queueState) mayBeTypo(name, endpoint string) bool {
	exists, isNoted := s.notes.names[name].Exists[endpoint]
	return isNoted && !exists
}

func (s *queueState) isKnown(name string) bool {
	return s.notes.names[name].note != nil || slices.Contains(s.cfg.QueueFor, name)
}

// isLoading reports whether a pool with that name has lately begun to load. It may have endpoints that others lack.
func (s *queueState) isLoading(name string) bool {
	n := s.notes.names[name]
	return n.NoPrograms && n.Endpoints == nil && s.round.now.Sub(n.note.Changed) < maxLoad
}

// checkName decides on a run that no declared pool takes. It returns a refusal, or the zero Answer if nobody can tell.
func (s *queueState) checkName(subqueue queue.Subqueue, endpoint string) queue.Answer {
	switch last := s.notes.names[subqueue.Actor].Pool; {
	case !s.isKnown(subqueue.Actor):
		return refusal(queue.Unknown, "the cluster has had no actor %q", subqueue.Actor)
	case len(s.actorsOf(subqueue.Actor)) > 0: // The declarations may be out of date.
		return refusal(queue.AskNode, "a node must check this run")
	case !last.Allows(subqueue.Owner):
		return refusal(queue.NotAllowed, "%q may not use this pool; the pool's operator can add that name to its setting allow", subqueue.Owner)
	case last.Endpoints != nil:
		return refusal(queue.NoEndpoint, "actor %q has last declared %q, but not %q", subqueue.Actor, last.Endpoints, endpoint)
	case last.NoPrograms && strings.HasSuffix(endpoint, spread.ProgramSuffix):
		return refusal(queue.NoEndpoint, "actor %q is no pool of programs", subqueue.Actor)
	}
	return queue.Answer{}
}

// expireNames forgets the names and the variants that no node has had for too long. It renews the notes of names that are
// in use.
func (s *queueState) expireNames() {
	for name, n := range s.notes.names {
		switch age := s.round.now.Sub(n.note.Changed); {
		case age < renewName:
			s.expireVariants(n.nameData)
		case s.order.Waiting(name) > 0 || len(s.actorsOf(name)) > 0:
			s.adoptName(s.round.writeNote(n.note, store.NotePool, n.note.Data))
		case age > keepName:
			s.round.releaseNote(n.note)
			delete(s.notes.names, name)
		}
	}
}

// expireVariants notes since when the node of each variant of d is gone, and drops those that have outlasted it for too
// long. That time counts only while other nodes have the name.
func (s *queueState) expireVariants(d nameData) {
	actors, all := s.actorsOf(d.Name), d.Variants
	if len(all) < 2 {
		return
	}
	d.Variants = nil
	for i, v := range all {
		keep := keepVariant
		if i == len(all)-1 {
			keep = queue.MaxWait
		}
		switch {
		case len(actors) == 0 || slices.ContainsFunc(actors, func(a identity.ActorID) bool { return a.Node.Name == v.Node }):
			v.Gone = time.Time{}
		case v.Gone.IsZero():
			v.Gone = s.round.now
		case s.round.now.Sub(v.Gone) > keep:
			continue
		}
		d.Variants = append(d.Variants, v)
	}
	s.writeName(d)
}
