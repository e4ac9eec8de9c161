package entity

// This file shares the Max of a kind among owners. One owner may fill it, but its idle entities give way first. No busy
// entity ends for another. All entities of a kind without PerOwner count as those of one owner.

// hasFew reports whether owner has so few entities that it may replace an idle one of any other owner. Without that, an
// entity that calls a second one would wait beside the idle entities of owners who have one each. The mutex of the host
// is held.
func (k *hosted) hasFew(owner string) bool { return k.owned[owner] < max(k.Max/10, 2) }

// listOf returns the key in k.longest of the entities that owner may replace. Owners who have few share a key, so there
// are at most 20 lists. The mutex of the host is held.
func (k *hosted) listOf(owner string) string {
	if k.hasFew(owner) {
		return ""
	}
	return owner
}

// owner returns whose entity e is, or "" if its kind has shared keys.
func (e *entity) owner() string {
	if e.whole == nil {
		return ""
	}
	return e.whole.Owner
}

// giveSlot lets e count for Max. The mutex of the host is held.
func (k *hosted) giveSlot(e *entity) {
	if k.owned == nil {
		k.owned, k.longest = make(map[string]int), make(map[string][]candidate)
	}
	e.hasSlot = true
	k.slots++
	k.owned[e.owner()]++
}

// freeSlot undoes giveSlot, if e has a slot. An owner who then has few loses its own list in k.longest. The mutex of
// the host is held.
func (k *hosted) freeSlot(e *entity) {
	if !e.hasSlot {
		return
	}
	e.hasSlot = false
	k.slots--
	k.owned[e.owner()]--
	if k.listOf(e.owner()) != e.owner() {
		delete(k.longest, e.owner())
	}
	if k.owned[e.owner()] == 0 {
		delete(k.owned, e.owner())
	}
}

// mayReplace reports whether a start of owner may end e while that is idle. The mutex of the host is held.
func (k *hosted) mayReplace(owner string, e *entity) bool {
	if !e.hasSlot {
		return false
	}
	return e.owner() == owner || k.owned[e.owner()] > k.owned[owner] || k.hasFew(owner)
}
