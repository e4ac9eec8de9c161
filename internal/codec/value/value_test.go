package value

import (
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// arrives encodes v and returns the decoded value.
func arrives[T any](t *testing.T, v T) (got T) {
	t.Helper()
	data, err := Marshal(v)
	if err != nil {
		t.Fatalf("Marshal(%T): %v", v, err)
	}
	if err := UnmarshalStrict(data, &got); err != nil {
		t.Fatalf("Unmarshal(%T): %v", v, err)
	}
	return got
}

// same reports how want and got differ. A time that is equal has the same offset, too.
func same(want, got any) string {
	times := cmp.Comparer(func(a, b time.Time) bool {
		_, x := a.Zone()
		_, y := b.Zone()
		return a.Equal(b) && (x == y || lacksTextForm(a) || lacksTextForm(b))
	})
	return cmp.Diff(want, got, times, cmpopts.EquateNaNs())
}

// A source of random values. With json, they are those that JSON can hold.
type source struct {
	*rand.Rand
	json bool
}

func newSource(seed uint64, json bool) source {
	return source{rand.New(rand.NewPCG(seed, 0)), json}
}

// By way of a worker or the gateway, values become JSON and come back as JSON.
func TestJSON_randomTypesArriveEqual(t *testing.T) {
	for seed := range uint64(3000) {
		r := newSource(seed, true)
		typ := randomType(r, 4)
		want, got := reflect.New(typ), reflect.New(typ)
		fill(r, want.Elem(), 4)
		data, err := Encode(want.Elem().Interface())
		if err != nil {
			t.Fatalf("seed %d: Encode(%v): %v", seed, typ, err)
		}
		text, err := DecodeJSON(data)
		if err != nil {
			t.Fatalf("seed %d: DecodeJSON(%v): %v", seed, typ, err)
		}
		data = text.Encode()
		if err := Decode(data, got.Interface(), true); err != nil {
			t.Fatalf("seed %d: Decode(%v) of %s: %v", seed, typ, text, err)
		}
		if diff := same(want.Elem().Interface(), got.Elem().Interface()); diff != "" {
			t.Fatalf("seed %d: a %v arrived changed as %s (-sent +got):\n%s", seed, typ, text, diff)
		}
	}
}

func TestValue_randomTypesArriveEqual(t *testing.T) {
	for seed := range uint64(3000) {
		r := newSource(seed, false)
		typ := randomType(r, 4)
		want, got := reflect.New(typ), reflect.New(typ)
		fill(r, want.Elem(), 4)
		data, err := Marshal(want.Elem().Interface())
		if err != nil {
			t.Fatalf("seed %d: Marshal(%v): %v", seed, typ, err)
		}
		if err := UnmarshalStrict(data, got.Interface()); err != nil {
			t.Fatalf("seed %d: Unmarshal(%v): %v", seed, typ, err)
		}
		if diff := same(want.Elem().Interface(), got.Elem().Interface()); diff != "" {
			t.Fatalf("seed %d: a %v arrived changed (-sent +got):\n%s", seed, typ, diff)
		}
	}
}

var leaves = []reflect.Type{
	reflect.TypeFor[bool](), reflect.TypeFor[string](), reflect.TypeFor[[]byte](), reflect.TypeFor[time.Time](), reflect.TypeFor[time.Duration](),
	reflect.TypeFor[int](), reflect.TypeFor[int8](), reflect.TypeFor[int64](), reflect.TypeFor[uint16](), reflect.TypeFor[uint64](),
	reflect.TypeFor[float32](), reflect.TypeFor[float64](), reflect.TypeFor[any](), reflect.TypeFor[[3]byte](),
}

func randomType(r source, depth int) reflect.Type {
	if depth == 0 || r.IntN(3) == 0 {
		leaf := leaves[r.IntN(len(leaves))]
		if r.json && leaf.Kind() == reflect.Array { // See docs/values.md.
			leaf = reflect.TypeFor[[]byte]()
		}
		return leaf
	}
	switch r.IntN(5) {
	case 0:
		return reflect.SliceOf(randomType(r, depth-1))
	case 1:
		return reflect.ArrayOf(r.IntN(3), randomType(r, depth-1))
	case 2:
		keys := []reflect.Type{reflect.TypeFor[string](), reflect.TypeFor[int](), reflect.TypeFor[uint8]()}
		return reflect.MapOf(keys[r.IntN(len(keys))], randomType(r, depth-1))
	case 3: // A pointer to a nil value arrives as nil.
		elem := randomType(r, depth-1)
		switch elem.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
			return elem
		}
		return reflect.PointerTo(elem)
	}
	fields := make([]reflect.StructField, r.IntN(4))
	for i := range fields {
		fields[i] = reflect.StructField{Name: string(rune('A' + i)), Type: randomType(r, depth-1)}
	}
	return reflect.StructOf(fields)
}

func fill(r source, v reflect.Value, depth int) {
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(randomTime(r)))
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case reflect.String:
		v.SetString(randomText(r))
	case reflect.Int, reflect.Int8, reflect.Int64:
		v.SetInt([]int64{0, 1, -1, math.MaxInt64, math.MinInt64, r.Int64()}[r.IntN(6)] >> (64 - v.Type().Bits()))
	case reflect.Uint8, reflect.Uint16, reflect.Uint64:
		v.SetUint([]uint64{0, 1, math.MaxUint64, r.Uint64()}[r.IntN(4)] >> (64 - v.Type().Bits()))
	case reflect.Float32, reflect.Float64:
		if r.json {
			v.SetFloat(float64(float32(r.NormFloat64())))
			return
		}
		if v.Kind() == reflect.Float64 {
			v.SetFloat([]float64{0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.SmallestNonzeroFloat64, r.NormFloat64()}[r.IntN(6)])
			return
		}
		v.SetFloat([]float64{0, math.NaN(), math.Inf(-1), math.MaxFloat32, float64(r.Float32())}[r.IntN(5)])
	case reflect.Interface:
		if x := loose(r, depth); x != nil {
			v.Set(reflect.ValueOf(x))
		}
	case reflect.Pointer:
		if r.IntN(4) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(r, v.Elem(), depth-1)
			if at, ok := reflect.TypeAssert[*time.Time](v); ok && at.IsZero() {
				v.SetZero() // It would arrive as zero.
			}
		}
	case reflect.Slice:
		if r.IntN(4) > 0 {
			v.Set(reflect.MakeSlice(v.Type(), r.IntN(4), 8))
		}
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			fill(r, v.Index(i), depth-1)
		}
	case reflect.Map:
		if r.IntN(4) == 0 {
			return
		}
		v.Set(reflect.MakeMap(v.Type()))
		for range r.IntN(4) {
			key, part := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(r, key, 0)
			fill(r, part, depth-1)
			v.SetMapIndex(key, part)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(r, field, depth-1)
		}
	}
}

// loose returns a value of the types that interfaces have on arrival.
func loose(r source, depth int) any {
	n := 9
	if depth <= 0 {
		n = 6
	}
	switch r.IntN(n) {
	case 0:
		return nil
	case 1:
		return r.Uint64()
	case 2:
		return -1 - r.Int64()
	case 3:
		return randomText(r)
	case 4:
		if r.json {
			return true
		}
		if at := randomTime(r); !at.IsZero() {
			return at
		}
		return []byte{0, 0xff}
	case 5:
		return r.NormFloat64()
	case 6:
		return []any{loose(r, depth-1), loose(r, depth-1)}
	case 7:
		return map[string]any{"a": loose(r, depth-1), "": loose(r, depth-1)}
	}
	if r.json {
		return []any{}
	}
	return map[any]any{uint64(1): loose(r, depth-1), "b": loose(r, depth-1)}
}

func randomText(r source) string {
	if r.json {
		return []string{"", "größe", "<&>\u2028", "\x00", "日本"}[r.IntN(5)]
	}
	return []string{"", "größe", "caf\xe9", "\x00", "日本", strings.Repeat("x", r.IntN(300))}[r.IntN(6)]
}

func randomTime(r source) time.Time {
	at := time.Unix(r.Int64N(4e9)-2e9, r.Int64N(1e9))
	switch r.IntN(3) {
	case 0:
		return time.Time{}
	case 1:
		return at.UTC()
	}
	return at.In(time.FixedZone("", (r.IntN(96)-48)*900))
}

func TestValue_timesThatTextCannotHold(t *testing.T) {
	for _, want := range []time.Time{
		time.Date(12026, 1, 2, 3, 4, 5, 0, time.UTC),
		time.Date(-44, 3, 15, 0, 0, 0, 0, time.UTC),
		time.Date(1890, 1, 2, 3, 4, 5, 0, time.FixedZone("LMT", 1172)),
	} {
		if got := arrives(t, want); !got.Equal(want) {
			t.Errorf("%v arrived as %v", want, got)
		}
	}
}

type node struct {
	Name     string
	Parent   *node
	Children []*node
	Any      any
	Skipped  *node `cbor:"-"`
}

func TestValue_whatContainsItselfIsAnError(t *testing.T) {
	family := &node{Children: []*node{{}, {}}}
	family.Children[1].Parent = family
	labeled := map[string]any{}
	labeled["me"] = []any{labeled}
	list := []any{nil}
	list[0] = list
	for want, v := range map[string]any{
		"the value contains itself: Children[1].Parent leads back to it": family,
		"the value contains itself: [me][0] leads back to it":            labeled,
		"the value contains itself: [0] leads back to it":                list,
	} {
		if _, err := Marshal(v); err == nil || err.Error() != want {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
	skipped := &node{Name: "a"}
	skipped.Skipped = skipped
	if got := arrives(t, skipped); got.Name != "a" || got.Skipped != nil {
		t.Errorf("a field that does not travel arrived as %+v", got)
	}
}

func TestValue_unsupportedTypesAreNamed(t *testing.T) {
	type job struct {
		Name  string
		Steps []struct{ Done chan int }
	}
	for want, v := range map[string]any{
		"Steps[].Done is a chan int, which cannot travel": job{Steps: make([]struct{ Done chan int }, 1)},
		"the value is a func(), which cannot travel":      func() {},
	} {
		if _, err := Marshal(v); err == nil || err.Error() != want {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestValue_depth(t *testing.T) {
	tree := func(levels int) *node {
		root := &node{}
		for range levels - 1 {
			root = &node{Children: []*node{root}}
		}
		return root
	}
	levels := MaxDepth / 3 // A pointer, a struct and a slice.
	deep := arrives(t, tree(levels))
	for range levels - 1 {
		deep = deep.Children[0]
	}
	if deep.Children != nil {
		t.Error("the tree grew on the way")
	}
	if _, err := Marshal(tree(levels + 2)); err == nil || !strings.Contains(err.Error(), "deeper than 10000 levels") {
		t.Errorf("got error %v", err)
	}
}

func TestValue_manyElements(t *testing.T) {
	if got := arrives(t, make([]bool, 200_000)); len(got) != 200_000 {
		t.Errorf("%d elements arrived", len(got))
	}
}

// docs/values.md lists these types.
func TestValue_typesInInterfaces(t *testing.T) {
	at := time.Date(2026, 12, 21, 5, 0, 0, 7, time.UTC)
	for _, c := range []struct{ sent, want any }{
		{7, uint64(7)},
		{int8(-7), int64(-7)},
		{float32(0.5), 0.5},
		{"caf\xe9", "caf\xe9"},
		{[]byte{1}, []byte{1}},
		{[2]byte{1, 2}, []byte{1, 2}},
		{at, at},
		{[]int{1}, []any{uint64(1)}},
		{struct{ A int }{1}, map[string]any{"A": uint64(1)}},
		{map[string]map[string]int{"a": {"b": 1}}, map[string]any{"a": map[string]any{"b": uint64(1)}}},
		{map[int]any{3: map[string]any{"b": 1}}, map[any]any{uint64(3): map[string]any{"b": uint64(1)}}},
		{[]any{map[int]int{}, map[int]int{1: 1}}, []any{map[string]any{}, map[any]any{uint64(1): uint64(1)}}},
	} {
		type row struct {
			Cells map[string]any
			Any   any
		}
		want := row{map[string]any{"a": c.want}, c.want}
		if diff := cmp.Diff(want, arrives(t, row{map[string]any{"a": c.sent}, c.sent})); diff != "" {
			t.Errorf("a %T (-want +got):\n%s", c.sent, diff)
		}
	}
}

func TestValue_unknownFields(t *testing.T) {
	data, err := Marshal(map[string]any{"A": 1, "B": 2})
	if err != nil {
		t.Fatal(err)
	}
	var v struct{ A int }
	if err := Unmarshal(data, &v); err != nil || v.A != 1 {
		t.Errorf("Unmarshal = %+v, %v", v, err)
	}
	if err := UnmarshalStrict(data, &v); err == nil {
		t.Error("UnmarshalStrict took a field that the type does not have")
	}
}

// A plain struct is not looked through, which would cost as much as its encoding.
func BenchmarkMarshal(b *testing.B) {
	type plain struct {
		Name string
		Tags []string
		N    int
	}
	for name, v := range map[string]any{
		"plain": plain{"a", []string{"b", "c"}, 7},
		"any":   map[string]any{"name": "a", "tags": []any{"b", "c"}, "n": 7},
		"time":  struct{ At time.Time }{time.Now()},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Marshal(v); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
