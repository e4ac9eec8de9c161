package discovery

import (
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	maxRoster = 64               // how many other registrars are remembered
	missedFor = 24 * time.Hour   // how long a registrar counts that died and was not replaced
	noticedIn = 30 * time.Second // within which gossip notices that a registrar has died
)

// A roster remembers the other registrars, so that this one can tell whether it sees most of them.
type roster struct {
	self   otherRegistrar
	others []*otherRegistrar // sorted by id
}

// An otherRegistrar is another registrar, as this one knows it.
type otherRegistrar struct {
	Member
	alive bool
	left  bool // it said that it ends, and does not count any more
	seen  time.Time
	came  time.Time
}

// update records which other registrars are alive, according to gossip. A new one replaces a dead
// one at the same address or, if there is none, of the same name. So a registrar that restarts
// counts once.
func (r *roster) update(now time.Time, alive []Member) {
	for _, k := range r.others {
		k.alive = false
	}
	var newcomers []Member
	for _, m := range alive {
		if k := r.find(m.ID); k != nil {
			k.Member, k.alive, k.seen = m, true, now
		} else {
			newcomers = append(newcomers, m)
		}
	}
	r.others = slices.DeleteFunc(r.others, func(k *otherRegistrar) bool {
		return !k.alive && (k.left || now.Sub(k.seen) > missedFor)
	})
	for _, m := range newcomers {
		r.welcome(now, m)
	}
	r.others = slices.DeleteFunc(slices.Clone(r.others), r.isSucceeded)
	slices.SortFunc(r.others, func(a, b *otherRegistrar) int { return compareUUIDs(a.ID, b.ID) })
}

func (r *roster) welcome(now time.Time, m Member) {
	isDead := func(same func(k *otherRegistrar) bool) int {
		return slices.IndexFunc(r.others, func(k *otherRegistrar) bool { return !k.alive && same(k) })
	}
	i := isDead(func(k *otherRegistrar) bool { return k.Addr == m.Addr })
	if i < 0 {
		i = isDead(func(k *otherRegistrar) bool { return k.Name == m.Name })
	}
	k := &otherRegistrar{Member: m, alive: true, seen: now, came: now}
	switch {
	case i >= 0:
		r.others[i] = k
	case len(r.others) < maxRoster:
		r.others = append(r.others, k)
	}
}

// isSucceeded reports whether k is dead, and was started again before gossip noticed. Its successor,
// which may be this registrar, has its address or its name. Registrars of one host have the same name by
// default, so the name counts only if nobody else has it, and somebody has another.
func (r *roster) isSucceeded(k *otherRegistrar) bool {
	if k.alive {
		return false
	}
	var namesakes []*otherRegistrar
	namesDiffer := false
	for _, o := range append([]*otherRegistrar{&r.self}, r.others...) {
		switch {
		case o.alive && o.Addr != "" && o.Addr == k.Addr:
			return true
		case o.Name != k.Name:
			namesDiffer = true
		case o.alive:
			namesakes = append(namesakes, o)
		}
	}
	return namesDiffer && len(namesakes) == 1 && k.seen.Sub(namesakes[0].came) < noticedIn
}

func (r *roster) find(id identity.UUID) *otherRegistrar {
	if i := slices.IndexFunc(r.others, func(k *otherRegistrar) bool { return k.ID == id }); i >= 0 {
		return r.others[i]
	}
	return nil
}

// leave records that a registrar ends.
func (r *roster) leave(id identity.UUID) {
	if k := r.find(id); k != nil {
		k.left = true
	}
}

// count returns how many registrars there are, including dead ones and this one, and how many of
// them are alive.
func (r *roster) count() (known, alive int) {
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

// needsConsent reports whether there are enough registrars to ask others (rule 13).
func (r *roster) needsConsent() bool {
	known, _ := r.count()
	return known >= consentFrom
}

// toConsult returns the registrars to ask about a run. They differ from run to run, so no registrar
// has to probe for all others.
func (r *roster) toConsult(run identity.UUID) []string {
	var all []string
	for _, k := range r.others {
		if k.alive && !k.left {
			all = append(all, k.ID.String())
		}
	}
	if len(all) <= consentOf {
		return all
	}
	first := int(run[len(run)-1]) % len(all)
	return slices.Concat(all[first:], all[:first])[:consentOf]
}

// dead returns the registrars that are not seen.
func (r *roster) dead() (all []Member) {
	for _, k := range r.others {
		if !k.left && !k.alive {
			all = append(all, k.Member)
		}
	}
	return all
}

// missing returns their names.
func (r *roster) missing() string {
	var names []string
	for _, m := range r.dead() {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}
