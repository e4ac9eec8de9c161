package store

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// The file counts what each owner uses. An entry has a slot in the bucket slots, and its body has another. The slots of
// one owner and class are in the order of their age, and the bucket usage has their sum.

// A class says when a part of an entry may be removed. At the size limit, lower classes go first.
type class byte

const (
	routine  class = iota // An event of a routine end. Or a failed call, whose owner has nothing else.
	openArgs              // The body of an open run.
	output                // The body of a run that is over, or a piece of its large content.
	plain                 // Any other entry.
	keyed                 // An entry that holds a key. The size limit removes neither this class nor the next.
	pinned                // An open run without a key, a kept cancel, or what a step needs (needed.go).
	classes
)

// An owner is the hash of a name, up to its first slash.
type owner [6]byte

func ownerOf(name string) owner {
	name, _, _ = strings.Cut(name, "/")
	sum := sha256.Sum256([]byte(name))
	return owner(sum[:])
}

// owner returns the hashed owner whose usage includes e. Events of ends that nobody asked for, such as that of an actor
// that stopped for being idle, share the zero owner, so that they can be evicted first.
func (e *Entry) owner() owner {
	if e.IsRoutine() {
		return owner{}
	}
	return ownerOf(e.Owner())
}

// Owner returns the owner of a run, of the reservation of an idempotency key (Claim), or of other data of the queue
// (Note). For an event, it returns who asked for the cancel. Otherwise it returns "". Failed calls count against a name of
// their own for each owner.
func (e *Entry) Owner() string {
	switch {
	case e.Record != nil:
		return e.Record.Run.By
	case e.Claim != nil:
		return e.Claim.Owner
	case e.Note != nil && e.Note.Expiry == ExpiresAsCall:
		return callPrefix + e.Note.Owner
	case e.Note != nil:
		return e.Note.Owner
	case e.Event == nil:
		return ""
	}
	who, _ := e.Event.Asked()
	return who.Name
}

// IsPinned reports whether e is exempt from expiry and eviction: it is an unfinished run, a cancel that its node has
// not received, or other data (Note) that is still needed, such as a schedule. Data that expires by age, such as the
// record of an earlier attempt, is never pinned.
func (e *Entry) IsPinned() bool {
	if e.Note != nil {
		return !e.Released && e.Expiry() == ExpiresOnRelease
	}
	return e.IsOpen() || e.isPending()
}

// HasKey reports whether e must be kept for KeyAge, the lifetime of an idempotency key, even if the file is full. That
// applies to a run with such a key, and to a reservation of a key (Claim) that was not given up. A cancel that no
// longer awaits delivery (Released) is kept equally long. One that still does is never removed, and needs no such
// protection.
func (e *Entry) HasKey() bool {
	switch {
	case e.Record != nil:
		return e.Record.Key != journal.Hash{}
	case e.Claim != nil:
		return !e.Released
	}
	return e.KeptCancel != nil && e.Released
}

// classOf returns the class of e, which decides how early e is evicted from a full file. stamp is when e last changed.
// The result does not apply to a run's arguments and output, which are evicted separately.
func (s *state) classOf(e *Entry, stamp moment) class {
	switch {
	// An idempotency key protects its entry until the key expires.
	case e.HasKey() && s.holdsKey(stamp):
		return keyed
	// The entry does not age, like an open run.
	case stamp == neverAges:
		return pinned
	case e.Expiry() == ExpiresAsContent:
		return output
	// Routine events, which have the zero owner, and failed calls are the least valuable.
	case e.owner() == owner{}, e.Expiry() == ExpiresAsCall:
		return routine
	}
	return plain
}

// bodyClass returns the eviction priority of a run's bulky data: its arguments and, once it has ended, its output.
// stamp is when the run last changed, or neverAges while it is unfinished.
func bodyClass(stamp moment) class {
	if stamp == neverAges {
		return openArgs
	}
	return output
}

// A slot is the position of an entry, or of its body, in the order of removal.
type slot struct {
	owner owner
	class class
	stamp moment
	id    identity.UUID
}

const slotSize = len(owner{}) + 1 + 8 + len(identity.UUID{})

func (s slot) key() []byte {
	key := append(append(make([]byte, 0, slotSize), s.owner[:]...), byte(s.class))
	return append(binary.BigEndian.AppendUint64(key, uint64(s.stamp)), s.id[:]...)
}

// slotOf decodes a key of the eviction index: 6 bytes of owner, 1 of eviction priority (class), 8 for the time of the
// entry's last change, and the entry's id. It panics with a [*brokenError] if the key is malformed.
func slotOf(key []byte) slot {
	if len(key) != slotSize || class(key[6]) >= classes {
		panicDamaged("a slot has the key %x", key)
	}
	return slot{owner(key), class(key[6]), moment(binary.BigEndian.Uint64(key[7:])), identity.UUID(key[15:])}
}

// A usage is what one owner has in the file.
type usage struct {
	owner owner
	bytes [classes]int64
	// The newest entry and the newest body that the size limit has removed.
	evicted, stripped moment
	aside             int64 // The part of the class pinned that was set aside for steps.
}

// usageOf decodes the usage of an owner from a list of varints. Missing or negative numbers read as zero. The list has
// the bytes at each eviction priority, and then two times: that of the newest evicted entry, and that of the newest run
// that was stripped of its arguments and output.
func usageOf(of owner, value []byte) usage {
	u := usage{owner: of}
	next := func() int64 {
		n, size := binary.Varint(value)
		value = value[max(size, 0):]
		return max(n, 0)
	}
	for c := range u.bytes {
		u.bytes[c] = next()
	}
	u.evicted, u.stripped = moment(next()), moment(next())
	u.aside = next()
	return u
}

func (t *txn) usage(of owner) usage {
	if u, ok := t.changedUsage[of]; ok {
		return u
	}
	return usageOf(of, t.Bucket(bucketUsage).Get(bytes.Clone(of[:]))) // Otherwise each call would move of to the heap.
}

// usages returns how much of the file each owner uses. It panics with a [*brokenError] if a key is malformed.
func (t *txn) usages() (all []usage) {
	c := t.Bucket(bucketUsage).Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		if len(k) != len(owner{}) {
			panicDamaged("a usage has the key %x", k)
		}
		if _, isChanged := t.changedUsage[owner(k)]; !isChanged {
			all = append(all, usageOf(owner(k), v))
		}
	}
	for _, u := range t.changedUsage {
		if !u.isEmpty(t.state.Expired) {
			all = append(all, u)
		}
	}
	slices.SortFunc(all, func(a, b usage) int { return bytes.Compare(a.owner[:], b.owner[:]) })
	return all
}

// isEmpty reports whether u says nothing that matters after expired.
func (u *usage) isEmpty(expired moment) bool {
	return u.bytes == [classes]int64{} && max(u.evicted, u.stripped) <= expired
}

// setUsage changes the usage of an owner. Each entry changes it several times, so it is written only once, by saveUsage.
func (t *txn) setUsage(u usage) {
	if t.changedUsage == nil {
		t.changedUsage = make(map[owner]usage)
	}
	t.changedUsage[u.owner] = u
}

// saveUsage writes what setUsage has changed.
func (t *txn) saveUsage() (err error) {
	for _, u := range t.changedUsage {
		err = cmp.Or(err, t.putUsage(u))
	}
	return err
}

// putUsage stores the usage of an owner as varints: the bytes at each eviction priority, the time of the newest evicted
// entry, and that of the newest run that was stripped of its arguments and output. It deletes the row if the owner uses
// no bytes, and all that was evicted would have expired by now.
func (t *txn) putUsage(u usage) error {
	if u.isEmpty(t.state.Expired) {
		return t.Bucket(bucketUsage).Delete(u.owner[:])
	}
	var value []byte
	for _, n := range append(u.bytes[:], int64(u.evicted), int64(u.stripped), u.aside) {
		value = binary.AppendVarint(value, n)
	}
	return t.Bucket(bucketUsage).Put(u.owner[:], value)
}

// bytesBelowClass sums the bytes of the classes before end. Classes group stored data by how early it is evicted, and
// lower ones go first.
func bytesBelowClass(all [classes]int64, end class) (n int64) {
	for _, b := range all[:end] {
		n += b
	}
	return n
}

// setSlot records how many bytes an entry, or its large data, takes up. s is its row in the index that gives the order
// of eviction, and a size of zero removes that row. The usage of the owner and of the file, which is summed for each
// eviction priority (class), changes by the difference, but never falls below zero.
func (t *txn) setSlot(s slot, size int) (err error) {
	// New keys mostly follow the old ones, so the bucket's pages are packed densely.
	b, key := t.denseBucket(bucketSlots), s.key()
	old := b.Get(key)
	delta := int64(size)
	// The value is the size and its complement, 4 bytes each. A damaged value is ignored, so it cannot spoil the sums.
	if len(old) == 8 && binary.BigEndian.Uint32(old) == ^binary.BigEndian.Uint32(old[4:]) {
		delta -= int64(binary.BigEndian.Uint32(old))
	}
	switch {
	case size == 0 && old == nil, size > 0 && delta == 0:
		return nil
	case size == 0:
		err = b.Delete(key)
	default:
		err = b.Put(key, uint64Bytes(uint64(size)<<32|uint64(^uint32(size))))
	}
	if err != nil {
		return err
	}
	u := t.usage(s.owner)
	u.bytes[s.class] = max(u.bytes[s.class]+delta, 0)
	if s.isAside() {
		u.aside = max(u.aside+delta, 0)
	}
	t.state.Bytes[s.class] = max(t.state.Bytes[s.class]+delta, 0)
	t.setUsage(u)
	return nil
}

// overhead is roughly how many bytes an entry takes in the indexes and in pages that are not full.
const overhead = 512

// addToUsage adds an entry to the eviction index and to its owner's usage. The body of a run (its arguments, result and
// output) gets a row of its own, because it is evicted earlier.
func (t *txn) addToUsage(e *item) error {
	id := e.ID()
	return t.addSizes(e, len(t.Bucket(bucketEntries).Get(id[:])), len(t.Bucket(bucketBodies).Get(id[:])))
}

// addSizes is addToUsage for a caller that knows how many bytes the file has for e and for its body.
func (t *txn) addSizes(e *item, headSize, bodySize int) error {
	s := slot{e.owner(), t.state.classOf(e.Entry, e.stamp), e.stamp, e.ID()}
	// An entry with an idempotency key is in the class keyed, which is safe from eviction, until the key expires. It
	// then moves to the class of ordinary entries (plain), and the size zero deletes any row that it still has as
	// keyed.
	if s.class == plain && e.HasKey() {
		if err := t.setSlot(slot{s.owner, keyed, s.stamp, s.id}, 0); err != nil {
			return err
		}
	}
	// overhead estimates the room that e takes in the indexes. Only runs, which have a Record, have a body.
	if err := t.setSlot(s, overhead+headSize); err != nil || e.Record == nil {
		return err
	}
	s.class = bodyClass(e.stamp)
	return t.setSlot(s, bodySize)
}

// removeFromUsage removes e from the eviction index and from the bytes that its owner uses. The index is keyed by
// owner, eviction priority (class), time of the last change (stamp) and id. An entry may have rows in several classes,
// and a size of zero deletes each.
func (t *txn) removeFromUsage(e *item) error {
	s := slot{owner: e.owner(), stamp: e.stamp, id: e.ID()}
	for _, s.class = range e.classes(&t.state) {
		if err := t.setSlot(s, 0); err != nil {
			return err
		}
	}
	return nil
}

// classes returns the classes in which e may have a row of the eviction index. The class decides how early a row is
// evicted. An entry whose idempotency key just expired is ordinary (plain), but may still be listed as protected
// (keyed). A run has a further row for its arguments, result and output.
func (e *item) classes(s *state) []class {
	all := []class{s.classOf(e.Entry, e.stamp)}
	if all[0] == plain && e.HasKey() {
		all = append(all, keyed)
	}
	if e.Record != nil {
		all = append(all, bodyClass(e.stamp))
	}
	if e.stamp != neverAges { // It may have been set aside.
		all = append(all, pinned)
	}
	return all
}

// oldestSlot returns the oldest row of the eviction index for an owner and an eviction priority (class), if any. Keys
// sort by owner, class and time.
func (t *txn) oldestSlot(of owner, c class) (slot, bool) {
	prefix := append(of[:], byte(c))
	if k, _ := t.Bucket(bucketSlots).Cursor().Seek(prefix); bytes.HasPrefix(k, prefix) {
		return slotOf(k), true
	}
	return slot{}, false
}
