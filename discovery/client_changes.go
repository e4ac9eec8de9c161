package discovery

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// maxChanges limits the changes of one name that wait to be merged, and each generation of its ended actors.
const maxChanges = 4096

// A change is a registrar's report that an actor came or went.
type change struct {
	Entry
	came bool
}

// changes holds the recent changes of a cached name (rule 17).
type changes struct {
	// pending has the changes that the list of actors does not show yet, by actor. Merging copies the list, so it waits
	// until the list is read.
	pending map[identity.UUID]change
	// ended and endedBefore have the actors that went since the last refresh, and in the period before. Every registrar
	// reports every change, so a slow one may announce an actor whose end another has reported already.
	ended, endedBefore map[actorHash]bool
}

// age forgets the older generation of ended actors.
func (c *changes) age() { c.ended, c.endedBefore = nil, c.ended }

// applyChange records a change of a cached name, and wakes its watchers if it is news.
func (v *view) applyChange(c change) {
	k := v.names[c.Actor.Name]
	if k == nil || k.isObsolete(c) || k.has(c.Entry) == c.came {
		return
	}
	if len(k.pending) >= maxChanges {
		k.list()
	}
	if k.pending == nil {
		k.pending = make(map[identity.UUID]change)
	}
	k.pending[c.Actor.UUID] = c
	k.signal(true)
}

// isObsolete reports whether c announces an actor that has ended. If c is such an end, it records that.
func (k *cachedName) isObsolete(c change) bool {
	h := hashOf(c.Entry)
	if c.came {
		return k.ended[h] || k.endedBefore[h]
	}
	if len(k.ended) >= maxChanges {
		k.age()
	}
	if k.ended == nil {
		k.ended = make(map[actorHash]bool)
	}
	k.ended[h] = true
	return false
}

// has reports whether the name has this registration of an actor.
func (k *cachedName) has(e Entry) bool {
	if c, ok := k.pending[e.Actor.UUID]; ok {
		return c.came && c.Registered.Equal(e.Registered)
	}
	_, ok := slices.BinarySearchFunc(k.actors, e, CompareAge)
	return ok
}

// list returns the actors on other nodes, the newest first. Callers may keep the slice, but must not modify it.
func (k *cachedName) list() []Entry {
	if len(k.pending) == 0 {
		return k.actors
	}
	var came []Entry
	for _, c := range k.pending {
		if c.came {
			came = append(came, c.Entry)
		}
	}
	slices.SortFunc(came, CompareAge)
	merged := make([]Entry, 0, len(k.actors)+len(came))
	for _, e := range k.actors {
		for len(came) > 0 && CompareAge(came[0], e) < 0 {
			merged, came = append(merged, came[0]), came[1:]
		}
		if _, isChanged := k.pending[e.Actor.UUID]; !isChanged {
			merged = append(merged, e)
		}
	}
	merged = append(merged, came...)
	k.actors, k.pending = merged[:min(len(merged), maxNamesakes)], nil
	return k.actors
}

// refreshBy makes all names due for a refresh at that time, or earlier.
func (v *view) refreshBy(latest time.Time) {
	for _, k := range v.names {
		if k.refreshAt.After(latest) {
			k.refreshAt = latest
		}
	}
}

// handleName handles a registrar's notification about a name that this client has subscribed to.
func (c *Client) handleName(name string, data []byte) {
	m, err := decodeMessage(data)
	if err != nil || m.Kind != kindName || m.Name != name { // Another name may have the same hash.
		return
	}
	l := &c.lookups
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backoffUntil = time.Time{} // The message shows that a registrar is up.
	if m.State != 0 {
		if m.Node != c.cfg.Node.UUID {
			l.view.applyNodeState(time.Now(), m.Node, m.State)
		}
		return
	}
	for _, e := range c.others(name, m.Found) {
		l.view.applyChange(change{e, m.Has})
	}
	if l.flights[name] != nil { // An answer that is on its way may lack the change.
		l.view.invalidate(name)
	}
}
