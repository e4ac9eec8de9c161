package postgres

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/identity"
)

// A write sends one array for each column. Workers wait for it, so this file writes the values directly in PostgreSQL's
// binary format. pgx would take each as an interface, and copy the arrays many times while they grow.

// elementTypes has the OIDs of the types of columns, and of their arrays.
var elementTypes = map[string]struct{ element, array uint32 }{
	"uuid":        {pgtype.UUIDOID, pgtype.UUIDArrayOID},
	"bigint":      {pgtype.Int8OID, pgtype.Int8ArrayOID},
	"boolean":     {pgtype.BoolOID, pgtype.BoolArrayOID},
	"text":        {pgtype.TextOID, pgtype.TextArrayOID},
	"bytea":       {pgtype.ByteaOID, pgtype.ByteaArrayOID},
	"timestamptz": {pgtype.TimestamptzOID, pgtype.TimestamptzArrayOID},
}

// An array has the values of one column. Each is its length and its bytes, and NULL has the length -1.
type array struct {
	elementType uint32
	data        []byte
	len, nulls  int
}

// A table has the arrays for the rows of one write. Each of its methods that takes a value adds that to the next
// column, and the first column follows the last.
type table struct {
	arrays [len(columns)]array
	next   int
}

var tables = sync.Pool{New: func() any {
	t := new(table)
	for i, c := range columns {
		t.arrays[i].elementType = elementTypes[c.typ].element
	}
	return t
}}

// newTable returns a table without rows. The caller may put it into tables after its use.
func newTable() *table {
	t, _ := tables.Get().(*table)
	for i, a := range t.arrays {
		t.arrays[i] = array{elementType: a.elementType, data: a.data[:0]}
	}
	return t
}

// arguments returns the arrays for a statement. That of a column without values is NULL, which unnest pads.
func (t *table) arguments() []any {
	args := make([]any, len(t.arrays))
	for i := range t.arrays {
		if a := &t.arrays[i]; a.nulls < a.len {
			args[i] = a
		}
	}
	return args
}

// begin adds the length of the next value, and returns the array that takes its bytes.
func (t *table) begin(length int) *array {
	a := &t.arrays[t.next]
	t.next = (t.next + 1) % len(t.arrays)
	a.data = binary.BigEndian.AppendUint32(a.data, uint32(length))
	a.len++
	return a
}

func (t *table) null() { t.begin(-1).nulls++ }

// bytes adds b, or NULL if it is empty.
func (t *table) bytes(b []byte) {
	if len(b) == 0 {
		t.null()
		return
	}
	a := t.begin(len(b))
	a.data = append(a.data, b...)
}

// text adds the start of s, with about size bytes at most, or NULL if s is empty.
func (t *table) text(s string, size int) {
	if s == "" {
		t.null()
		return
	}
	t.validText(sanitizeText(s, size))
}

// validText adds s as it is.
func (t *table) validText(s string) {
	a := t.begin(len(s))
	a.data = append(a.data, s...)
}

// id adds id, or NULL if it is zero.
func (t *table) id(id identity.UUID) {
	if id == (identity.UUID{}) {
		t.null()
		return
	}
	t.bytes(id[:])
}

func (t *table) boolean(is bool) {
	var b [1]byte
	if is {
		b[0] = 1
	}
	t.bytes(b[:])
}

// number adds n, or NULL unless isSet.
func (t *table) number(n int64, isSet bool) {
	if !isSet {
		t.null()
		return
	}
	a := t.begin(8)
	a.data = binary.BigEndian.AppendUint64(a.data, uint64(n))
}

// time adds at, or NULL if it is zero or implausible. PostgreSQL counts microseconds from the year 2000.
func (t *table) time(at time.Time) {
	const year2000 = 946_684_800e6
	t.number(at.UnixMicro()-year2000, isPlausible(at))
}

// An arrayCodec adds the type [array] to a codec of pgx.
type arrayCodec struct{ pgtype.Codec }

// registerArrays lets the connection with the types m send arrays. It may be repeated.
func registerArrays(m *pgtype.Map) {
	for _, oids := range elementTypes {
		t, _ := m.TypeForOID(oids.array) // pgx knows these types.
		if _, isDone := t.Codec.(arrayCodec); !isDone {
			m.RegisterType(&pgtype.Type{Name: t.Name, OID: t.OID, Codec: arrayCodec{t.Codec}})
		}
	}
}

// PlanEncode implements [pgtype.Codec].
func (c arrayCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(*array); ok && format == pgtype.BinaryFormatCode {
		return c
	}
	return c.Codec.PlanEncode(m, oid, format, value)
}

// Encode implements [pgtype.EncodePlan] for an [array].
func (arrayCodec) Encode(value any, buf []byte) ([]byte, error) {
	a, _ := value.(*array)
	// These are the number of dimensions, whether there is a NULL, the type, the length, and the first index.
	for _, n := range [...]uint32{1, uint32(min(a.nulls, 1)), a.elementType, uint32(a.len), 1} {
		buf = binary.BigEndian.AppendUint32(buf, n)
	}
	return append(buf, a.data...), nil
}
