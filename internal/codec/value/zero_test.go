package value_test

import (
	"database/sql"
	"encoding/json"
	"math/big"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// payloadsOf returns v as an argument, by format.
func payloadsOf(v any) map[string][]byte {
	return map[string][]byte{"CBOR": must(value.EncodeAs(v, nil, value.Argument)), "JSON": must(value.EncodeJSON(v))}
}

// withGone returns a struct that has v in the field Gone, between the fields A and Z.
func withGone(v any, tag reflect.StructTag) any {
	s := reflect.New(reflect.StructOf([]reflect.StructField{
		{Name: "A", Type: reflect.TypeFor[int]()},
		{Name: "Gone", Type: reflect.TypeOf(v), Tag: tag},
		{Name: "Z", Type: reflect.TypeFor[int]()},
	})).Elem()
	s.Field(0).SetInt(1)
	s.Field(1).Set(reflect.ValueOf(v))
	s.Field(2).SetInt(2)
	return s.Interface()
}

// These lack the field Gone, and each takes another way through the decoders.
type (
	plainReader   struct{ A, Z int }
	renamedReader struct {
		First int `cbor:"A"`
		Z     int
	}
	walkedReader struct {
		A, Z  int
		Twice **int
	}
)

// wantGone sends v in the field Gone, in both formats and to each reader.
func wantGone(t *testing.T, v any, tag reflect.StructTag, isIgnored bool) {
	t.Helper()
	for format, payload := range payloadsOf(withGone(v, tag)) {
		for _, want := range []any{&plainReader{1, 2}, &renamedReader{1, 2}, &walkedReader{A: 1, Z: 2}} {
			got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
			err := value.Decode(payload, got, true)
			if isIgnored && (err != nil || !reflect.DeepEqual(got, want)) {
				t.Errorf("%#v in %s: got %#v, %v", v, format, got, err)
			}
			if !isIgnored && (err == nil || !strings.Contains(err.Error(), `unknown field "Gone"`)) {
				t.Errorf("%#v in %s, for a %T: got %v, want an error that names the field", v, format, got, err)
			}
		}
	}
}

func TestDecode_ignoresAnUnknownFieldThatIsZero(t *testing.T) {
	t.Parallel()
	type nested struct {
		At   time.Time
		Part struct{ Names []string }
		Any  any
	}
	for _, v := range []any{
		0, uint8(0), 0.0, float32(0), "", false, (*int)(nil), []int(nil),
		[]int{},
		[]byte(nil),
		[]byte{},
		map[string]int(nil),
		map[int]int{},
		struct{}{},
		nested{},
		time.Time{},
		time.Duration(0),
		uuid.UUID{},
		identity.UUID{},
		uuid.NullUUID{},
		sql.NullTime{},
		sql.NullString{},
		netip.Addr{},
		url.URL{},
		big.Int{},
		json.Number(""), json.RawMessage(nil),
	} {
		wantGone(t, v, "", true)
	}
}

func TestDecode_refusesAnUnknownFieldThatIsSet(t *testing.T) {
	t.Parallel()
	for _, v := range []any{
		1, -1, 1e-300, " ", true, new(1),
		[]int{0},
		[]string{""},
		[]byte{0},
		[]int{0, 1},
		[]struct{}{{}},
		[2]byte{0, 1},
		map[string]int{"a": 1},
		map[int]bool{7: false},
		struct{ A, B int }{0, 1},
		time.Unix(0, 0), time.Second,
		uuid.UUID{15: 1},
		"0", "false",
		[]int{0, 0},
		[]byte{0, 0},
		sql.NullInt64{Valid: true},
		netip.IPv4Unspecified().Next(),
	} {
		wantGone(t, v, "", false)
	}
	wantGone(t, 1, `json:",string"`, false)
	// Only CBOR shows that these are set.
	for _, v := range []any{new(time.Time), new([]int)} {
		if err := value.UnmarshalStrict(must(value.Marshal(withGone(v, ""))), new(plainReader)); err == nil {
			t.Errorf("%#v is ignored", v)
		}
	}
}

// A nest has a T at each kind of place.
type nest[T any] struct {
	Keys    any
	Inner   T
	Pointer *T
	List    []T
	Array   [1]T
	Map     map[string]*T
	At      time.Time
	ID      uuid.UUID
	Bytes   []byte
}

func nestOf[T any](v T) nest[T] {
	return nest[T]{map[string]any{"Gone": ""}, v, &v, []T{v, v}, [1]T{v}, map[string]*T{"a": &v, "b": nil}, time.Unix(7, 0).UTC(), uuid.UUID{1}, []byte{0}}
}

func TestDecode_ignoresZeroFieldsAtEachDepth(t *testing.T) {
	t.Parallel()
	type sent struct{ A, Gone, Z int }
	for format, payload := range payloadsOf(nestOf(sent{1, 0, 2})) {
		var got nest[plainReader]
		if err := value.Decode(payload, &got, true); err != nil || !reflect.DeepEqual(got, nestOf(plainReader{1, 2})) {
			t.Errorf("%s: got %+v, %v", format, got, err)
		}
	}
	last := nestOf(sent{1, 0, 2})
	last.Map["b"] = &sent{Gone: 1}
	for format, payload := range payloadsOf(last) {
		if err := value.Decode(payload, new(nest[plainReader]), true); err == nil {
			t.Errorf("%s: a field that is set passes after those that are zero", format)
		}
	}
	// Package cbor first fails on these keys.
	keyed := nestOf(sent{})
	keyed.Keys = map[int]int{1: 1}
	if err := value.UnmarshalStrict(must(value.Marshal(keyed)), new(nest[plainReader])); err != nil {
		t.Error(err)
	}
}

func TestDecode_checksTheFitBesideAZeroField(t *testing.T) {
	t.Parallel()
	type sent struct {
		Gone int
		Pair []int
	}
	for format, payload := range payloadsOf(sent{Pair: []int{1}}) {
		if err := value.Decode(payload, new(struct{ Pair [2]int }), true); err == nil {
			t.Errorf("%s: an array is padded", format)
		}
	}
}

// decodings counts how often a tally is decoded. Only one test uses it.
var decodings int

type tally struct{}

func (tally) MarshalBinary() ([]byte, error) { return []byte{1}, nil }
func (tally) MarshalJSON() ([]byte, error)   { return []byte("1"), nil }
func (*tally) UnmarshalBinary([]byte) error  { decodings++; return nil }
func (*tally) UnmarshalJSON([]byte) error    { decodings++; return nil }

func TestDecode_readsADeepValueWithZeroFieldsOnlyTwice(t *testing.T) {
	t.Parallel()
	type sent struct {
		Count tally
		Next  *sent
		Gone  int
	}
	type read struct {
		Count tally
		Next  *read
	}
	const depth = 1000
	var chain *sent
	for range depth {
		chain = &sent{Next: chain}
	}
	for format, payload := range payloadsOf(chain) {
		decodings = 0
		if err := value.Decode(payload, new(read), true); err != nil || decodings > 2*depth {
			t.Errorf("%s: %d values are decoded %d times, with %v", format, depth, decodings, err)
		}
	}
}

// What a strict reader accepts, it reads as a lenient one does.
func FuzzDecode_withUnknownFields(f *testing.F) {
	for _, v := range []any{0, 1, "", [2]int{}, uuid.UUID{}, nestOf(0), nest[int]{}, json.RawMessage("{}"), new([]int)} {
		for _, payload := range payloadsOf(nestOf(withGone(v, ""))) {
			f.Add(payload)
		}
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		var got, want nest[plainReader]
		if err := value.Decode(payload, &got, true); err != nil {
			if strings.Contains(err.Error(), "runtime error") {
				t.Fatal(err)
			}
			return
		}
		err := value.Decode(payload, &want, false)
		got.Keys, want.Keys = nil, nil // They may have a NaN.
		if err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%x: got %+v, want %+v", payload, got, want)
		}
	})
}
