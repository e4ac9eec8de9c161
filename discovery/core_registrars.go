package discovery

import (
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// maxRegistrars limits how many other registrars are remembered.
	maxRegistrars = 64
	// deadRegistrarTTL is how long a registrar that died and was not replaced still counts as known.
	deadRegistrarTTL = 24 * time.Hour
	// detectionTime is the longest that gossip takes to notice that a registrar has died.
	detectionTime = 30 * time.Second
)

// A registrarSet remembers the other registrars, dead ones included, so that this one can tell whether it is cut
// off from the majority (rule 11).
type registrarSet struct {
	self   knownRegistrar
	others []*knownRegistrar // sorted by id
}

// A knownRegistrar is one entry of a registrarSet.
type knownRegistrar struct {
	Member
	alive     bool
	left      bool      // it has announced its shutdown, and no longer counts
	lastSeen  time.Time // the last tick at which gossip reported it alive
	firstSeen time.Time // when this registrar first saw it; see isReplaced
}

// update records which other registrars are alive, according to gossip. A new one replaces a dead
// one at the same address or, if there is none, of the same name. So a registrar that restarts
// counts once.
func (r *registrarSet) update(now time.Time, alive []Member) {
	for _, k := range r.others {
		k.alive = false
	}
	var newcomers []Member
	for _, m := range alive {
		if k := r.find(m.ID); k != nil {
			k.Member = m
			k.alive = true
			k.lastSeen = now
		} else {
			newcomers = append(newcomers, m)
		}
	}
	// A registrar that has left is kept while gossip still reports it. Otherwise it would come back as a newcomer.
	r.others = slices.DeleteFunc(r.others, func(k *knownRegistrar) bool {
		return !k.alive && (k.left || now.Sub(k.lastSeen) > deadRegistrarTTL)
	})
	for _, m := range newcomers {
		r.add(now, m)
	}
	// The slice is copied because isReplaced reads r.others during the deletion.
	r.others = slices.DeleteFunc(slices.Clone(r.others), r.isReplaced)
	slices.SortFunc(r.others, func(a, b *knownRegistrar) int { return compareUUIDs(a.ID, b.ID) })
}

// add adds a new registrar, in place of a dead one with the same address or, failing that, the same name. If it
// replaces none and the set is full, the registrar is not recorded.
func (r *registrarSet) add(now time.Time, m Member) {
	indexOfDead := func(same func(k *knownRegistrar) bool) int {
		return slices.IndexFunc(r.others, func(k *knownRegistrar) bool { return !k.alive && same(k) })
	}
	i := indexOfDead(func(k *knownRegistrar) bool { return k.Addr == m.Addr })
	if i < 0 {
		i = indexOfDead(func(k *knownRegistrar) bool { return k.Name == m.Name })
	}
	k := &knownRegistrar{Member: m, alive: true, lastSeen: now, firstSeen: now}
	switch {
	case i >= 0:
		r.others[i] = k
	case len(r.others) < maxRegistrars:
		r.others = append(r.others, k)
	}
}

// isReplaced reports whether k is dead and was restarted before gossip noticed its death. The successor, which
// may be this registrar, has k's address or name. Registrars on one host have the same name by default, so the
// name counts only if exactly one live registrar has it and some registrar has a different one.
func (r *registrarSet) isReplaced(k *knownRegistrar) bool {
	if k.alive {
		return false
	}
	var namesakes []*knownRegistrar
	namesDiffer := false
	for _, o := range append([]*knownRegistrar{&r.self}, r.others...) {
		switch {
		case o.alive && o.Addr != "" && o.Addr == k.Addr:
			return true
		case o.Name != k.Name:
			namesDiffer = true
		case o.alive:
			namesakes = append(namesakes, o)
		}
	}
	// If both were seen alive together for longer than gossip takes to notice a death, they are two registrars.
	return namesDiffer && len(namesakes) == 1 && k.lastSeen.Sub(namesakes[0].firstSeen) < detectionTime
}

// find returns the other registrar with that id, dead or alive, or nil.
func (r *registrarSet) find(id identity.UUID) *knownRegistrar {
	if i := slices.IndexFunc(r.others, func(k *knownRegistrar) bool { return k.ID == id }); i >= 0 {
		return r.others[i]
	}
	return nil
}

// leave records that a registrar has announced its shutdown.
func (r *registrarSet) leave(id identity.UUID) {
	if k := r.find(id); k != nil {
		k.left = true
	}
}

// count returns how many registrars there are, including dead ones and this one, and how many of
// them are alive.
func (r *registrarSet) count() (known, alive int) {
	known, alive = 1, 1
	for _, k := range r.others {
		if !k.left {
			known++
			if k.alive {
				alive++
			}
		}
	}
	return known, alive
}

// needsConfirmation reports whether there are enough registrars that an eviction needs a poll (rule 13).
func (r *registrarSet) needsConfirmation() bool {
	known, _ := r.count()
	return known >= confirmFrom
}

// voters returns the registrars to poll about an instance. The choice depends on the instance's uuid, which
// spreads the probes over all registrars.
func (r *registrarSet) voters(id identity.UUID) []string {
	var all []string
	for _, k := range r.others {
		if k.alive && !k.left {
			all = append(all, k.ID.String())
		}
	}
	if len(all) <= maxVoters {
		return all
	}
	first := int(id[len(id)-1]) % len(all)
	return slices.Concat(all[first:], all[:first])[:maxVoters]
}

// dead returns the registrars that gossip has lost and that did not announce their shutdown.
func (r *registrarSet) dead() (all []Member) {
	for _, k := range r.others {
		if !k.left && !k.alive {
			all = append(all, k.Member)
		}
	}
	return all
}

// missing returns the names of the dead registrars, separated by commas.
func (r *registrarSet) missing() string {
	var names []string
	for _, m := range r.dead() {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}
