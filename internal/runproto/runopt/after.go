package runopt

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
)

// MaxList is how many members a list may have. So many fit into the result of a record.
//
// Limit (runs): Runs in a list for `after`: {}. A longer list is refused; wait for a batch or a tree instead.
const MaxList = 30_000

// ErrLongList refuses a run that would wait for too many others.
var ErrLongList = fmt.Errorf("after takes at most %d runs; put them into a batch or a tree, and wait for that", MaxList)

// listPrefix begins the id of each list. It has no time, and no valid version of a UUID.
const listPrefix = "\x00\x00\x00\x00\x00\x00\xf1"

// ListID returns the id of the list with these members, in this order.
func ListID(members []identity.UUID) identity.UUID {
	hash := sha256.New()
	for _, id := range members {
		_, _ = hash.Write(id[:]) // A write to a hash never fails.
	}
	sum := hash.Sum(nil)
	copy(sum, listPrefix)
	return identity.UUID(sum)
}

// IsList reports whether id is that of a list.
func IsList(id identity.UUID) bool { return bytes.HasPrefix(id[:], []byte(listPrefix)) }

// SetAfter makes the run wait for all of ids, which may be none. One id may also be that of a batch.
func (o *Options) SetAfter(ids []identity.UUID) {
	if len(ids) == 1 {
		o.After, o.AfterList = ids[0], nil
		return
	}
	o.After, o.AfterList = ListID(ids), ids
}

func (o *Options) checkAfter() error {
	switch {
	case (o.AfterTree || o.AfterAny) && o.After == identity.UUID{}:
		return errors.New("after-any needs something to wait for; give an id with after or after-tree")
	case o.AfterTree && IsList(o.After):
		return errors.New("after-tree takes one run; let one run queue the others, or give the list to after")
	case len(o.AfterList) > MaxList:
		return ErrLongList
	}
	return nil
}
