package store

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// Format is the version of the file. It changes when an earlier release could no longer read and write the file. New
// fields of entries need no new version, because readers skip what they do not know.
const Format = 1

// The buckets of the file. Numbers are big-endian.
var (
	bucketMeta    = []byte("meta")    // The keys below.
	bucketEntries = []byte("entries") // From an id to a header, and the sealed Entry without its body.
	bucketBodies  = []byte("bodies")  // From the id of a run to its sealed body, which lists do not read.
	bucketChanges = []byte("changes") // From the number of an entry's last change to its id and version.
	bucketLists   = []byte("lists")   // Rows of terms, without values.
	bucketIDs     = []byte("ids")     // The same for scattered terms, whose pages need room to grow.
	bucketCursors = []byte("cursors") // From a file of another registrar to a Cursor.

	buckets = [][]byte{bucketMeta, bucketEntries, bucketBodies, bucketChanges, bucketLists, bucketIDs, bucketCursors}
)

// The keys of the bucket meta.
var (
	metaFormat = []byte("format")
	metaID     = []byte("id")    // The uuid of this file.
	metaSince  = []byte("since") // Unix milliseconds at which this file began, or one that it has copied.
	metaFloor  = []byte("floor") // Unix milliseconds before which entries have expired.
)

// A header precedes each entry, so that copying and expiry need not decode it.
type header struct {
	change  uint64 // Its key in the bucket changes.
	version uint32
	touched int64
}

const headerSize = 20

func (h header) bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(number(h.change), h.version), uint64(h.touched))
}

// headerOf returns the header of a value of the bucket entries. It is zero if there is none.
func headerOf(value []byte) header {
	if len(value) < headerSize {
		return header{}
	}
	return header{binary.BigEndian.Uint64(value), binary.BigEndian.Uint32(value[8:]), int64(binary.BigEndian.Uint64(value[12:]))}
}

func number(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// A body is the large part of a record.
type body struct {
	Args    []byte             `cbor:"1,keyasint,omitempty"`
	Result  []byte             `cbor:"2,keyasint,omitempty"`
	Details []byte             `cbor:"3,keyasint,omitempty"`
	Output  []journal.RunFrame `cbor:"4,keyasint,omitempty"`
}

var (
	encoder = must(cbor.EncOptions{Time: cbor.TimeUnixMicro}.EncMode())
	decoder = must(cbor.DecOptions{MaxNestedLevels: 16, MaxArrayElements: 16 << 10, UTF8: cbor.UTF8DecodeInvalid}.DecMode())
)

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

// Marshal encodes entries, and messages that have some.
func Marshal(v any) []byte { return must(encoder.Marshal(v)) }

// Unmarshal is the reverse of [Marshal].
func Unmarshal(data []byte, v any) error { return decoder.Unmarshal(data, v) }

// seal encodes v after a checksum. bbolt has none for its values.
func seal(v any) []byte {
	data := Marshal(v)
	return append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(data)), data...)
}

// unseal is the reverse of seal. It reports false if data is damaged.
func unseal(data []byte, v any) bool {
	return len(data) > 4 && binary.BigEndian.Uint32(data) == crc32.ChecksumIEEE(data[4:]) && Unmarshal(data[4:], v) == nil
}

// A txn reads or writes the file. Without a file, Tx is nil and it reads nothing.
type txn struct {
	*bolt.Tx
	reads   int // How many entries it has looked for.
	damaged int // How many of them were unreadable.
}

func (t *txn) meta(key []byte) int64 {
	if value := t.Bucket(bucketMeta).Get(key); len(value) == 8 {
		return int64(binary.BigEndian.Uint64(value))
	}
	return 0
}

func (t *txn) setMeta(key []byte, n int64) error {
	return t.Bucket(bucketMeta).Put(key, number(uint64(n)))
}

func (t *txn) header(id identity.UUID) header {
	if t.Tx == nil {
		return header{}
	}
	t.reads++
	return headerOf(t.Bucket(bucketEntries).Get(id[:]))
}

// get returns the entry with that id, or nil. The record of a run has its body only if whole is set.
func (t *txn) get(id identity.UUID, whole bool) *Entry {
	if t.Tx == nil {
		return nil
	}
	t.reads++
	value := t.Bucket(bucketEntries).Get(id[:])
	if value == nil {
		return nil
	}
	e := new(Entry)
	if len(value) < headerSize || !unseal(value[headerSize:], e) || !e.IsValid() {
		t.damaged++
		return nil
	}
	if r := e.Record; r != nil && whole {
		var b body
		if sealed := t.Bucket(bucketBodies).Get(id[:]); sealed != nil && !unseal(sealed, &b) {
			t.damaged++
			return nil
		}
		r.Args, r.Result, r.Details, r.Output = b.Args, b.Result, b.Details, b.Output
	}
	return e
}

// packed returns a bucket whose new keys mostly follow its old ones, so its pages may be nearly full.
func (t *txn) packed(name []byte) *bolt.Bucket {
	b := t.Bucket(name)
	b.FillPercent = 0.9
	return b
}

// index returns the bucket with the rows of a term.
func (t *txn) index(of term) *bolt.Bucket {
	if of.isScattered() {
		return t.Bucket(bucketIDs)
	}
	return t.packed(bucketLists)
}

func row(of term, id identity.UUID) []byte { return append([]byte(of), id[:]...) }

// put merges next into the file, and reports whether that has changed anything. It refuses a new entry that would have
// expired, as do those of a registrar that keeps more.
func (t *txn) put(next *Entry, floor int64) (changed bool, err error) {
	id := next.ID()
	old := t.get(id, true)
	e := merge(old, next)
	if e == old || old == nil && e.touched() < floor {
		return false, nil
	}
	h := t.header(id)
	if h.version != e.Version() {
		if h.change, err = t.logChange(h.change, id, e.Version()); err != nil {
			return false, err
		}
	}
	h.version, h.touched = e.Version(), e.touched()
	head := *e
	if e.Record != nil {
		r := *e.Record
		head.Record = &r
		if b := (body{r.Args, r.Result, r.Details, r.Output}); len(b.Args)+len(b.Result)+len(b.Details)+len(b.Output) > 0 {
			err = t.packed(bucketBodies).Put(id[:], seal(b))
		} else {
			err = t.packed(bucketBodies).Delete(id[:])
		}
		r.Args, r.Result, r.Details, r.Output = nil, nil, nil, nil
	}
	if err == nil {
		err = t.packed(bucketEntries).Put(id[:], append(h.bytes(), seal(head)...))
	}
	if err == nil {
		err = t.reindex(id, old.terms(), e.terms())
	}
	return true, err
}

// logChange replaces the change old of an entry, and returns the number of the new one. Numbers follow the clock, so
// they keep rising for other registrars even after the file has been restored from a backup.
func (t *txn) logChange(old uint64, id identity.UUID, version uint32) (uint64, error) {
	b := t.packed(bucketChanges)
	n := max(b.Sequence()+1, uint64(time.Now().UnixMicro()))
	if err := b.SetSequence(n); err != nil {
		return 0, err
	}
	if err := b.Delete(number(old)); err != nil {
		return 0, err
	}
	return n, b.Put(number(n), binary.BigEndian.AppendUint32(bytes.Clone(id[:]), version))
}

// reindex replaces the rows of the entry with that id.
func (t *txn) reindex(id identity.UUID, old, next []term) error {
	for _, gone := range old {
		if !slices.Contains(next, gone) {
			if err := t.index(gone).Delete(row(gone, id)); err != nil {
				return err
			}
		}
	}
	for _, added := range next {
		if !slices.Contains(old, added) {
			if err := t.index(added).Put(row(added, id), []byte{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes the entry with that id.
func (t *txn) remove(id identity.UUID) error {
	if err := t.reindex(id, t.get(id, false).terms(), nil); err != nil {
		return err
	}
	if err := t.Bucket(bucketChanges).Delete(number(t.header(id).change)); err != nil {
		return err
	}
	if err := t.Bucket(bucketBodies).Delete(id[:]); err != nil {
		return err
	}
	return t.Bucket(bucketEntries).Delete(id[:])
}
