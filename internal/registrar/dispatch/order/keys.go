package order

import (
	"cmp"

	"github.com/tandem-actors/tandem/identity"
)

// sortIDCost is roughly how many bytes of memory the sort id of a waiting run takes.
const sortIDCost = 128

// sortKeys translates between the ids of waiting runs and the keys under which lanes have them. Most runs are their own
// keys, and take no room here.
type sortKeys struct {
	keys, ids map[identity.UUID]identity.UUID
}

func newSortKeys() sortKeys {
	return sortKeys{make(map[identity.UUID]identity.UUID), make(map[identity.UUID]identity.UUID)}
}

func (s *sortKeys) keyOf(id identity.UUID) identity.UUID { return cmp.Or(s.keys[id], id) }

func (s *sortKeys) idOf(key identity.UUID) identity.UUID { return cmp.Or(s.ids[key], key) }

// appendIDs appends the ids for the keys in lists.
func (s *sortKeys) appendIDs(ids []identity.UUID, lists ...idList) []identity.UUID {
	for _, keys := range lists {
		for _, key := range keys {
			ids = append(ids, s.idOf(key))
		}
	}
	return ids
}

// addKey returns the key of a run that begins to wait.
func (s *sortKeys) addKey(r *Run) identity.UUID {
	if r.SortID == (identity.UUID{}) {
		return r.ID
	}
	s.keys[r.ID], s.ids[r.SortID] = r.SortID, r.ID
	return r.SortID
}

func (s *sortKeys) removeKey(id identity.UUID) {
	delete(s.ids, s.keys[id])
	delete(s.keys, id)
}
