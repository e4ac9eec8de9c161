package value_test

import (
	"bytes"
	"container/list"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/gofeaturespb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

type (
	money        struct{ cents int64 }
	maybe[T any] struct{ v *T }
	price        struct{ cents int } // It can only be written.
	day          time.Time
	point        struct{ x, y int }
	digest       struct{ sum [2]byte }
	event        struct {
		time.Time
		Name string
	}
	// A balance has a marshaler that includes its unexported field.
	balance struct {
		Currency string
		cents    int64
	}
	// A drawing knows how to encode its interface.
	drawing struct{ Shape fmt.Stringer }
	Row     struct{ ID int }
	Options struct {
		Deep bool `json:",omitempty"`
	}
	// An even refuses odd numbers, but writes them.
	even struct{ n int }
)

func (m money) MarshalText() ([]byte, error) { return fmt.Append(nil, m.cents), nil }
func (m *money) UnmarshalText(b []byte) error {
	_, err := fmt.Sscan(string(b), &m.cents)
	return err
}
func (m maybe[T]) MarshalJSON() ([]byte, error)  { return json.Marshal(m.v) }
func (m *maybe[T]) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &m.v) }
func (p price) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "%d.%02d", p.cents/100, p.cents%100), nil
}
func (d digest) MarshalBinary() ([]byte, error) { return d.sum[:], nil }
func (d *digest) UnmarshalBinary(b []byte) error {
	copy(d.sum[:], b)
	return nil
}

func (b balance) MarshalText() ([]byte, error) { return fmt.Append(nil, b.cents, " ", b.Currency), nil }

func (b *balance) UnmarshalText(text []byte) error {
	_, err := fmt.Sscan(string(text), &b.cents, &b.Currency)
	return err
}
func (d drawing) MarshalJSON() ([]byte, error) { return json.Marshal(d.Shape) }
func (d *drawing) UnmarshalJSON(b []byte) error {
	var month time.Month
	err := json.Unmarshal(b, &month)
	d.Shape = month
	return err
}
func (e even) MarshalText() ([]byte, error) { return fmt.Append(nil, e.n), nil }
func (*even) UnmarshalText([]byte) error    { return errors.New("odd") }

// differs compares two values, unexported fields included.
func differs(want, got any) string {
	return cmp.Diff(want, got, cmp.Exporter(func(reflect.Type) bool { return true }), protocmp.Transform(),
		cmp.Comparer(func(a, b big.Int) bool { return a.Cmp(&b) == 0 }),
		cmp.Comparer(func(a, b big.Rat) bool { return a.Cmp(&b) == 0 }),
		cmp.Comparer(func(a, b *big.Float) bool { return a.Cmp(b) == 0 && a.Prec() == b.Prec() }),
		cmp.FilterValues(func(a, b any) bool { return reflect.TypeOf(a) == reflect.TypeFor[event]() }, cmp.Transformer("", func(e event) []any { return []any{e.Time, e.Name} })),
		cmpopts.IgnoreTypes(sync.Mutex{}))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 7, time.UTC)

// specialValues returns pointers to values that package cbor alone would change.
func specialValues() []any {
	unknown := &timestamppb.Timestamp{Seconds: 1}
	unknown.ProtoReflect().SetUnknown([]byte{0x48, 1})
	return []any{
		&struct{ Total money }{money{1999}},
		&struct {
			Total money `cbor:",omitempty"`
		}{money{1999}},
		&map[money][]*money{{1}: {{2}, nil, {}}},
		&maybe[[]string]{&[]string{"a"}},
		big.NewRat(1, 3), new(big.NewFloat(0.1)), regexp.MustCompile("a+"),
		&struct{ big.Int }{*big.NewInt(42)},
		&struct{ *big.Rat }{big.NewRat(1, 3)},
		new(day(noon)), &[]*day{new(day{})},
		&event{noon, "lunch"},
		&struct {
			Next event `json:",omitzero"`
		}{event{Name: "some day"}},
		&struct {
			uuid.UUID
			Name string
		}{uuid.UUID{1}, "a"},
		&struct {
			*url.URL
			money
		}{&url.URL{Host: "a", User: url.User("me")}, money{1}},
		&struct {
			Row
			ID int
		}{Row{1}, 2},
		&struct{ *audit }{&audit{By: "me"}},
		&struct{ *Options }{&Options{}},
		&balance{"EUR", 1999},
		&[]drawing{{time.May}},
		&struct {
			A *[]int
			B **int
			C *any
			D *time.Time
			E any
		}{new([]int), new(*int), new(any), &time.Time{}, time.Time{}},
		&sql.Null[money]{V: money{5}, Valid: true},
		&[]time.Time{noon, time.Date(12026, 1, 2, 3, 4, 5, 0, time.UTC), time.Date(1890, 1, 2, 3, 4, 5, 6, time.FixedZone("LMT", 1172))},
		must(structpb.NewStruct(map[string]any{"a": []any{1, "b", nil, map[string]any{"c": true}}})),
		&struct{ V []*structpb.Value }{[]*structpb.Value{structpb.NewNullValue(), {}}},
		must(anypb.New(timestamppb.New(noon))), must(anypb.New(&emptypb.Empty{})), unknown, wrapperspb.Double(math.Copysign(0, -1)),
		&descriptorpb.UninterpretedOption{StringValue: []byte{}, PositiveIntValue: new(uint64(0))},
		&uuid.NullUUID{}, &struct{ IDs []*uuid.NullUUID }{[]*uuid.NullUUID{nil, {}, {UUID: uuid.UUID{1}, Valid: true}}},
	}
}

func TestValue_arrivesEqual(t *testing.T) {
	for _, want := range specialValues() {
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		data, err := value.Encode(want)
		if value.IsJSON(data) {
			t.Errorf("a %T looks like JSON, so its reader would answer in JSON", want)
		}
		if err == nil {
			err = value.Decode(data, got, true)
		}
		if diff := differs(want, got); diff != "" || err != nil {
			t.Errorf("a %T: %v (-sent +got):\n%s", want, err, diff)
		}
	}
}

func TestValue_locksAndCachesStayBehind(t *testing.T) {
	type guarded struct {
		sync.RWMutex
		Lock sync.Mutex
		Part counted
	}
	sent := &guarded{Part: counted{Name: "a", hits: map[string]int{"a": 1}}}
	sent.RWMutex.Lock()
	sent.Lock.Lock()
	sent.Part.mu.Lock()
	got, err := arrives[*guarded](t, must(value.Encode(sent)))
	if err != nil || got.Part.Name != "a" || got.Part.hits != nil || !got.TryLock() || !got.Lock.TryLock() {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestValue_refusalsNameThePart(t *testing.T) {
	var count struct{ N atomic.Int64 }
	count.N.Store(1)
	extended := &descriptorpb.FeatureSet{}
	proto.SetExtension(extended, gofeaturespb.E_Go, &gofeaturespb.GoFeatures{})
	loop := &structpb.ListValue{}
	loop.Values = append(loop.Values, structpb.NewListValue(loop))
	type cached struct{ ID, hits int }
	for want, v := range map[string]any{
		"At[1] is a value_test.point, which has its data in unexported fields":               struct{ At []point }{[]point{{}, {1, 2}}},
		"Total is a value_test.price, which has its data":                                    struct{ Total price }{price{1}},
		"N is a atomic.Int64, which":                                                         &count,
		"Buffer is a bytes.Buffer, which":                                                    struct{ *bytes.Buffer }{bytes.NewBufferString("a")},
		"the value is a list.List, which":                                                    list.New(),
		"[err] is a errors.errorString, which":                                               map[string]any{"err": errors.New("no")},
		"Err has the type error, an interface with methods":                                  struct{ Err error }{&net.AddrError{}},
		"N is a value_test.even, and MarshalText fails: its output cannot be read back: odd": struct{ N even }{even{1}},
		"[0][key] is a key that the receiver cannot use":                                     []any{map[Row]int{{1}: 1}},
		"[key] is a key that would arrive equal to another one":                              map[cached]int{{1, 1}: 1, {1, 2}: 2},
		"[1] is a key that would arrive equal to another one":                                map[any]int{1: 1, uint(1): 2},
		"At is a time in the year 12026":                                                     audit{At: time.Date(12026, 1, 2, 3, 4, 5, 6, time.UTC)},
		"protobuf extensions are not supported":                                              extended,
		"the value contains itself":                                                          loop,
		"the value is a struct { time.Time; valid bool }, which": struct {
			time.Time
			valid bool
		}{noon, true},
	} {
		if _, err := value.Encode(v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a %T: got error %v, want %q", v, err, want)
		}
	}
}

// The reader of an argument or a result may have another type. If it has the same, it refuses.
func TestValue_readerRefusesWhatOnlyOthersCanRead(t *testing.T) {
	type item struct {
		Shape fmt.Stringer
		Total price
	}
	for want, sent := range map[string]item{"Shape has the type fmt.Stringer": {Shape: time.May}, "Total is a value_test.price": {Total: price{1}}} {
		data := must(value.EncodeAs(sent, reflect.TypeFor[item](), value.Result))
		if _, err := arrives[item](t, data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
		if _, err := arrives[any](t, data); err != nil {
			t.Error(err)
		}
	}
	if _, err := value.EncodeAs(time.May, reflect.TypeFor[fmt.Stringer](), value.Message); err == nil {
		t.Error("a message whose own type is an interface with methods was accepted")
	}
}

func TestValue_marshalersInInterfaces(t *testing.T) {
	sent := map[string]any{"Total": money{1999}, "Tags": maybe[Row]{&Row{1}}, "Rate": big.NewRat(1, 3), "Day": day(noon), "Event": event{noon, "a"}}
	data := must(value.Encode(sent))
	want := map[string]any{"Total": "1999", "Tags": map[string]any{"ID": uint64(1)}, "Rate": "1/3", "Day": noon, "Event": map[string]any{"Time": noon, "Name": "a"}}
	if got, err := arrives[map[string]any](t, data); err != nil || differs(want, got) != "" {
		t.Errorf("%v\n%s", err, differs(want, got))
	}
	type typed struct {
		Total money
		Tags  maybe[Row]
		Rate  *big.Rat
		Day   day
		Event event
	}
	same := typed{money{1999}, maybe[Row]{&Row{1}}, big.NewRat(1, 3), day(noon), event{noon, "a"}}
	if got, err := arrives[typed](t, data); err != nil || differs(same, got) != "" {
		t.Errorf("%v\n%s", err, differs(same, got))
	}
}

func asJSON(v any) (string, error) {
	data, err := value.EncodeJSON(v)
	if err != nil {
		return "", err
	}
	text, err := value.DecodeJSON(data)
	return string(text), err
}

func TestEncodeJSON_isWhatEncodingJSONWrites(t *testing.T) {
	for _, v := range []any{
		uuid.UUID{1},
		json.RawMessage(`{"a": 1}`), netip.MustParseAddr("192.0.2.1"), net.ParseIP("192.0.2.1"),
		price{1999},
		slog.LevelWarn, json.Number("12"),
		struct {
			ID int64 `json:"id,string"`
		}{1 << 60},
		map[string]any{"b": uuid.UUID{1}, "a": time.Time{}, "c": []any{money{1}}},
		map[money]int{{2}: 1, {1}: 2},
		map[time.Time]int{noon: 1},
		[2]byte{1, 2},
		struct{ Shape fmt.Stringer }{time.May},
		event{Time: noon},
		&counted{Name: "a", hits: map[string]int{}}, nil,
		must(structpb.NewValue([]any{1})), timestamppb.New(noon), big.NewRat(1, 3),
	} {
		if got, err := asJSON(v); got != string(must(json.Marshal(v))) || err != nil {
			t.Errorf("a %T is %s, %v, want %s", v, got, err, must(json.Marshal(v)))
		}
		if data, err := value.EncodeAs(v, reflect.TypeOf(v), value.Argument); err != nil {
			t.Errorf("a %T cannot be an argument: %v", v, err)
		} else if converted, _ := value.DecodeJSON(data); !value.HasJSONForm(data) && !bytes.Equal(converted, must(json.Marshal(v))) {
			t.Errorf("a worker would get a %T as %s", v, converted)
		}
	}
}

// A renamed has names in cbor tags, so encoding/json cannot handle it as a whole.
type renamed struct {
	ID     uuid.UUID            `cbor:"id"`
	Amount json.Number          `cbor:"1,keyasint"`
	Count  int64                `json:"count,string"`
	Bytes  []byte               `cbor:"bytes"`
	Sum    digest               `cbor:"sum"`
	Parts  map[money][]*renamed `cbor:"parts,omitempty"`
	Key    string               `cbor:"-"`
}

func TestJSON_whereEncodingJSONWouldLoseData(t *testing.T) {
	const fields = `"id":"01000000-0000-0000-0000-000000000000","1":0.1234567890123456789012,"count":"3","bytes":"AQ==","sum":"AQI="`
	const text = `{` + fields + `,"parts":{"5":[null]}}`
	v := renamed{uuid.UUID{1}, "0.1234567890123456789012", 3, []byte{1}, digest{[2]byte{1, 2}}, map[money][]*renamed{{5}: {nil}}, "secret"}
	for want, v := range map[string]any{text: v, "[" + text + "]": []any{v}, `{"N":7}`: struct{ N big.Int }{*big.NewInt(7)}} {
		if got, err := asJSON(v); got != want || err != nil {
			t.Errorf("got  %s, %v\nwant %s", got, err, want)
		}
	}
	v.Key = ""
	if got, err := arrives[renamed](t, value.JSON(text).Encode()); err != nil || differs(v, got) != "" {
		t.Errorf("%v\n%s", err, differs(v, got))
	}
	loop := &tree{}
	loop.Parts = []*tree{loop}
	for want, v := range map[string]any{
		"Err has no form in JSON": struct{ Err error }{errors.New("no")}, "At has no form in JSON": struct{ At day }{day(noon)},
		"Name has no form in JSON: byte 3 of the text is not UTF-8": tree{Name: "caf\xe9"}, "Parts[0] leads back": loop,
	} {
		if got, err := asJSON(v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a %T is %s, %v, want an error with %q", v, got, err, want)
		}
	}
}

// Any bytes may come from another node or a client. What decodes can be sent on, and read again.
func FuzzDecode(f *testing.F) {
	var types []reflect.Type
	old := released()
	for _, v := range append(specialValues(), &renamed{}, old["numbers"], old["containers"], old["keyasint"], old["toarray"], old["recursive"], old["any"], old["addresses"], &map[any]money{1: {1}}) {
		f.Add(uint8(len(types)), false, must(value.Marshal(v)))
		if text, err := asJSON(v); err == nil {
			f.Add(uint8(len(types)), true, []byte(text))
		}
		if t := reflect.TypeOf(v).Elem(); !strings.Contains(t.String(), "big.Rat") && !strings.Contains(t.String(), "big.Float") {
			types = append(types, t)
		} else { // Their text can stand for a number with a billion digits.
			types = append(types, reflect.TypeFor[any]())
		}
	}
	f.Fuzz(func(t *testing.T, which uint8, isJSON bool, data []byte) {
		typ := types[int(which)%len(types)]
		if isJSON {
			data = value.JSON(data).Encode()
		} else {
			data = append([]byte(value.Mark), data...)
		}
		v := reflect.New(typ)
		err := value.Decode(data, v.Interface(), which >= 128)
		if err != nil {
			// A promoted method panics on nil.
			if strings.Contains(err.Error(), "runtime error") && (typ.Kind() != reflect.Struct || !typ.Field(0).Anonymous) {
				t.Fatalf("a %v: %v", typ, err)
			}
			return
		}
		// A url.URL can write text that it refuses to read.
		if data, err = value.Encode(v.Interface()); err == nil && !strings.Contains(typ.String(), "url.URL") {
			if err := value.Decode(data, reflect.New(typ).Interface(), true); err != nil {
				t.Fatalf("a %v was sent as %x, and cannot be read: %v", typ, data, err)
			}
		}
	})
}
