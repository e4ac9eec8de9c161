package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// blockObits is how many obits enter an archive together.
const blockObits = 1024

// An archive keeps obits that are too old to be gossiped or saved, in a tenth of their memory. It
// knows only which run is dead, which is enough for rule 5. The oldest block is first.
type archive []obitBlock

type obitBlock struct {
	since time.Time   // of the newest obit
	obits []shortObit // sorted by run
}

type shortObit struct {
	run identity.UUID
	inc uint64
}

// add adds obits, which it sorts and keeps. They must be newer than all others.
func (a *archive) add(since time.Time, obits []shortObit) {
	if len(obits) > 0 {
		slices.SortFunc(obits, func(a, b shortObit) int { return compareUUIDs(a.run, b.run) })
		*a = append(*a, obitBlock{since, obits})
	}
}

// find returns the newest obit of a run.
func (a archive) find(node identity.NodeID) (obit, bool) {
	for _, b := range slices.Backward(a) {
		i, ok := slices.BinarySearchFunc(b.obits, node.UUID, func(ob shortObit, id identity.UUID) int { return compareUUIDs(ob.run, id) })
		if ok {
			return obit{Node: node, Inc: b.obits[i].inc, Reason: "it left or was evicted earlier", At: b.since.UnixNano()}, true
		}
	}
	return obit{}, false
}

// sweep drops obits that are too old, or too many.
func (a *archive) sweep(now time.Time) {
	for len(*a) > maxObits/blockObits || len(*a) > 0 && now.Sub((*a)[0].since) >= obitFor {
		*a = slices.Delete(*a, 0, 1)
	}
}

// archived returns the obit of a run about which only the archive knows anything.
func (r *registry) archived(node identity.NodeID) (obit, bool) {
	if r.runs[node.UUID] != nil || r.hasObit(node.UUID) {
		return obit{}, false
	}
	return r.archive.find(node)
}

// sweepObits drops old obits, and archives all but the newest of the others.
func (r *registry) sweepObits(now time.Time) {
	room := sweepMost
	for ; room > 0 && len(r.graves) > 0 && now.Sub(r.graves[0].since) >= obitFor; room-- {
		r.takeOldestObit(now)
	}
	for ; room >= blockObits && len(r.obits) >= savedObits+blockObits; room -= blockObits {
		since, obits := r.graves[blockObits-1].since, make([]shortObit, 0, blockObits)
		for range blockObits {
			if ob, ok := r.takeOldestObit(now); ok {
				obits = append(obits, ob)
			}
		}
		r.archive.add(since, obits)
	}
	r.archive.sweep(now)
	r.obits = shrink(r.obits, &r.mostObits)
	if len(r.graves) == 0 {
		r.graves = nil
	}
}

// takeOldestObit removes the oldest grave and its obit. It returns false if that obit is not valid
// any more, or has to stay: the copy of a run would count as alive without it.
func (r *registry) takeOldestObit(now time.Time) (shortObit, bool) {
	g := r.graves[0]
	r.graves = r.graves[1:]
	switch ob, ok := r.obits[g.run]; {
	case !ok || ob.Inc != g.inc:
	case r.runs[g.run] != nil:
		r.graves = append(r.graves, grave{g.run, g.inc, now})
	default:
		r.deleteObit(g.run)
		return shortObit{g.run, g.inc}, true
	}
	return shortObit{}, false
}

func (r *registry) putObit(now time.Time, ob obit) {
	r.obits[ob.Node.UUID] = ob
	r.graves = append(r.graves, grave{ob.Node.UUID, ob.Inc, now})
	r.obitChanges++
}

func (r *registry) deleteObit(id identity.UUID) {
	delete(r.obits, id)
	r.obitChanges++
}

// newestObits returns so many obits at most, the newest first.
func (r *registry) newestObits(most int) []obit {
	all := make([]obit, 0, min(most, len(r.obits)))
	for i := len(r.graves) - 1; i >= 0 && len(all) < most; i-- {
		g := r.graves[i]
		if ob, ok := r.obits[g.run]; ok && ob.Inc == g.inc {
			all = append(all, ob)
		}
	}
	return all
}

// isOutdated reports whether ob is about a run that is not known here, and so old that it need not
// be kept.
func (r *registry) isOutdated(now time.Time, ob obit) bool {
	return r.runs[ob.Node.UUID] == nil && now.Sub(time.Unix(0, ob.At)) >= obitFor
}
