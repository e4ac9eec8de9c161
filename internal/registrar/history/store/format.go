package store

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"time"

	"github.com/fxamacker/cbor/v2"
	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Format is the version of the file. It changes when a reader of the last version could no longer use the file. New
// fields of entries need no new version, because readers skip what they do not know.
//
// A file has format 1 until it first enters a group.
const Format = 2

// The buckets of the file. Numbers are big-endian.
var (
	bucketMeta    = []byte("meta")    // The keys below.
	bucketEntries = []byte("entries") // From an id to a header, and the sealed stored entry.
	bucketBodies  = []byte("bodies")  // From the id of a run to its sealed body, which lists do not read.
	bucketChanges = []byte("changes") // From the number of an entry's last change to its id and version. It shows lost pages.
	bucketLists   = []byte("lists")   // Rows of keywords, without values.
	bucketIDs     = []byte("ids")     // The same for scattered keywords, whose pages need room to grow.
	bucketCursors = []byte("cursors") // The files of other registrars, in format 1.

	buckets = [][]byte{bucketMeta, bucketEntries, bucketBodies, bucketChanges, bucketLists, bucketIDs, bucketCursors}

	// A file that lacks these gets them with its first write.
	bucketSlots   = []byte("slots")   // From a slot to its size.
	bucketUsage   = []byte("usage")   // From an owner to its usage.
	bucketReserve = []byte("reserve") // Zeros, which make room when the disk is full.
	bucketLog     = []byte("log")     // From an index and a number to that piece of a sealed LogEntry.
	bucketTallies = []byte("tallies") // From a tallyKey to its sealed tally.

	laterBuckets = [][]byte{bucketTallies, bucketSlots, bucketUsage, bucketReserve, bucketLog}
)

// The keys of the bucket meta.
var (
	metaFormat = []byte("format")
	metaID     = []byte("id")    // The uuid of this file.
	metaState  = []byte("state") // Its sealed state.
	metaLog    = []byte("log")   // Its sealed LogState.

	// These count only in a file without a readable state.
	metaSince = []byte("since") // Unix milliseconds at which this file began, or one that it has copied.
	metaFloor = []byte("floor") // Unix milliseconds before which entries have expired.
)

// A header precedes each entry, so that copying need not decode it.
type header struct {
	change  uint64 // Its key in the bucket changes.
	version uint32
}

// headerSize includes eight bytes that have no meaning.
const headerSize = 20

func (h header) bytes() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, headerSize), h.change)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, h.version), math.MaxInt64)
}

// headerOf decodes the header that precedes a stored entry: the number of its last change (8 bytes) and its version
// (4). The result is zero if value is absent or too short.
func headerOf(value []byte) header {
	if len(value) < headerSize {
		return header{}
	}
	return header{binary.BigEndian.Uint64(value), binary.BigEndian.Uint32(value[8:])}
}

func uint64Bytes(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// A body is the large part of a record.
type body struct {
	Args    []byte             `cbor:"1,keyasint,omitempty"`
	Result  []byte             `cbor:"2,keyasint,omitempty"`
	Details []byte             `cbor:"3,keyasint,omitempty"`
	Output  []journal.RunFrame `cbor:"4,keyasint,omitempty"`
}

func (b body) putInto(r *journal.RunRecord) {
	r.Args, r.Result = b.Args, b.Result
	r.Details, r.Output = b.Details, b.Output
}

// MaxEntries is the length of the longest list that [Unmarshal] reads.
const MaxEntries = 128 << 10

var (
	// An id has the same encoding without its method MarshalBinary, which would allocate.
	encoder = must.Get(cbor.EncOptions{Time: cbor.TimeUnixMicro, BinaryMarshaler: cbor.BinaryMarshalerNone}.EncMode())
	decoder = must.Get(cbor.DecOptions{MaxNestedLevels: 16, MaxArrayElements: MaxEntries, UTF8: cbor.UTF8DecodeInvalid}.DecMode())
)

// Marshal encodes entries, and messages that have some.
func Marshal(v any) []byte { return must.Get(encoder.Marshal(v)) }

// Unmarshal is the reverse of [Marshal].
func Unmarshal(data []byte, v any) error { return decoder.Unmarshal(data, v) }

// sealWithCRC encodes v after a checksum. bbolt has none for its values.
func sealWithCRC(v any) []byte {
	data := Marshal(v)
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(data)), crc32.ChecksumIEEE(data)), data...)
}

// unsealWithCRC is the reverse of sealWithCRC. It reports false if data is damaged.
func unsealWithCRC(data []byte, v any) bool {
	return len(data) > 4 && binary.BigEndian.Uint32(data) == crc32.ChecksumIEEE(data[4:]) && Unmarshal(data[4:], v) == nil
}

// A txn reads or writes the file. Without a file, Tx is nil and it reads nothing.
type txn struct {
	*bolt.Tx
	pages     *pages
	state     state    // A transaction that writes saves its changes.
	reads     int      // How many entries it has looked for.
	bytesRead int      // Their size.
	damaged   []Change // Those that were unreadable.
	ends      []*Entry // The runs that it has ended.

	cachedNeeds *needsCache // Set in a transaction that removes entries.
	needs       *Needs      // Nil until they are asked for.
	isDiskFull  bool        // Set like cachedNeeds, if the disk has been full for a while.

	opened       []openedBucket
	changedUsage map[owner]usage // What saveUsage has yet to write.
}

// meta returns the number stored under key in the bucket meta, or zero if it is absent or malformed.
func (t *txn) meta(key []byte) int64 {
	if value := t.Bucket(bucketMeta).Get(key); len(value) == 8 {
		return int64(binary.BigEndian.Uint64(value))
	}
	return 0
}

func (t *txn) setMeta(key []byte, n int64) error {
	return t.Bucket(bucketMeta).Put(key, uint64Bytes(uint64(n)))
}

func (t *txn) header(id identity.UUID) header {
	t.reads++
	return headerOf(t.Bucket(bucketEntries).Get(id[:]))
}

// A stored is an entry as the bucket entries has it, without its body.
type stored struct {
	Entry
	Stamp   moment `cbor:"9,keyasint,omitempty"` // When it last changed. An entry of format 1 may have none.
	HasBody bool   `cbor:"10,keyasint,omitempty"`
}

// decode returns the entry in a value of the bucket entries, or nil if that is damaged. Unless key is nil, it must be
// the id of the entry.
func decode(key, value []byte) *stored {
	e := new(stored)
	if len(value) < headerSize || !unsealWithCRC(value[headerSize:], e) || !e.IsValid() {
		return nil
	}
	// An event's id is derived from its time, whose milliseconds are the first six bytes.
	if e.Event != nil && len(key) == len(maxID) && [6]byte(key) != [6]byte(new(e.ID())[:]) {
		// In format 1, the key may be from before the encoding rounded the time up into the next millisecond. Undo that.
		e.Event.Time = e.Event.Time.Add(-time.Microsecond)
	}
	if id := e.ID(); key != nil && !bytes.Equal(key, id[:]) {
		return nil
	}
	e.Upgrade()
	return e
}

// addBody decodes sealed into the arguments, result and output of the run e. sealed is nil if the file has no body for
// e. It reports false if the body is damaged, or absent although e should have one. An entry without a
// stamp may have a body without HasBody.
func (e *stored) addBody(sealed []byte) bool {
	var b body
	if (sealed != nil || e.HasBody) && !unsealWithCRC(sealed, &b) {
		return false
	}
	b.putInto(e.Record)
	return true
}

// withDamagedBody returns a copy of the run e without its body, marked as damaged. What the body held is unknown, so
// the copy reports its arguments as lost, and also its result if the run succeeded.
func (e *Entry) withDamagedBody() *Entry {
	cut := e.Stripped()
	cut.Record.NoArgs, cut.Record.NoResult = true, cut.Record.NoResult || e.Record.Run.State == journal.RunOK
	cut.hasDamagedBody = true
	return cut
}

// An item is an entry of the file.
type item struct {
	*Entry
	stamp moment
}

// entry returns the entry of e, or nil if e is nil.
func (e *item) entry() *Entry {
	if e == nil {
		return nil
	}
	return e.Entry
}

// Whether a read includes the body of a run: its arguments, result and output.
const (
	withBody = true
	headOnly = false
)

// get returns the entry with that id, or nil. The record of a run has its body only if whole is set.
func (t *txn) get(id identity.UUID, whole bool) *Entry { return t.load(id, whole).entry() }

// load reads an entry with the time of its last change. It returns nil if the entry is absent or unreadable. With
// whole, it adds the body of a run, or marks the run if that is unreadable. All damage is recorded in t for repair.
func (t *txn) load(id identity.UUID, whole bool) *item {
	// Reading maps pages of the file into memory. These counts decide when that memory is released.
	t.reads++
	value := t.Bucket(bucketEntries).Get(id[:])
	if value == nil {
		return nil
	}
	t.bytesRead += len(value)
	e := decode(id[:], value)
	if e == nil {
		t.damaged = append(t.damaged, Change{ID: id, Version: headerOf(value).version})
		return nil
	}
	found := &item{Entry: &e.Entry, stamp: t.state.stampOf(e)}
	e.Age = t.state.ageOf(found.stamp)
	// Only a run has a Record. Its body is its arguments, result and output, stored apart with a checksum.
	if e.Record != nil && whole {
		sealed := t.Bucket(bucketBodies).Get(id[:])
		t.bytesRead += len(sealed)
		if !e.addBody(sealed) {
			t.damaged = append(t.damaged, Change{ID: id, Version: e.Version()})
			found.Entry = e.withDamagedBody()
		}
	}
	return found
}

// denseBucket returns the named bucket, set to fill its pages to 90% instead of half. That suits buckets whose new keys
// mostly follow the old ones. A bucket that does not exist reads as empty.
func (t *txn) denseBucket(name []byte) bucket {
	b := t.Bucket(name)
	if b.bolt != nil {
		b.bolt.FillPercent = 0.9
	}
	return b
}

// index returns the bucket with the index rows of a keyword. Keywords that are inserted at random positions have a
// bucket of their own, so that the pages of the others can be packed tightly.
func (t *txn) index(of keyword) bucket {
	// The empty keyword stands for all entries, whose own keys serve as its rows.
	if of == everything {
		return t.Bucket(bucketEntries)
	}
	if of.isScattered() {
		return t.Bucket(bucketIDs)
	}
	return t.denseBucket(bucketLists)
}

func indexRow(of keyword, id identity.UUID) []byte {
	return append(append(make([]byte, 0, len(of)+len(id)), of...), id[:]...)
}
