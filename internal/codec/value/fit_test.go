package value

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

type (
	fitField[T any] struct{ V T }
	// A fitWalked is read by a decoder, and not by package cbor.
	fitWalked[T any] struct {
		time.Time
		V T
	}
	fitRenamed[T any] struct {
		V T `cbor:"1,keyasint"`
	}
	fitInOrder[T any] struct {
		_ struct{} `cbor:",toarray"`
		A string
		V T
	}
	fitQuoted struct {
		V float64 `json:",string"`
	}
	// A fitLength is an array with a form of its own: a list of any length.
	fitLength [1]int
)

func (l *fitLength) UnmarshalJSON(text []byte) error {
	var all []int
	err := json.Unmarshal(text, &all)
	l[0] = len(all)
	return err
}

// fitSend decodes sent into the value that into points to. A JSON is sent as it is.
func fitSend(t *testing.T, sent, into any) error {
	t.Helper()
	data, err := Encode(sent)
	if text, ok := sent.(JSON); ok {
		data, err = text.Encode(), nil
	}
	if err != nil {
		t.Fatal(err)
	}
	return Decode(data, into, true)
}

func TestDecode_refusesWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		sent, into any
		want       string
	}{
		{[6]byte{}, new([4]byte), "the value is a [4]uint8, but the number of bytes that have arrived is 6"},
		{fitField[[]byte]{[]byte{1, 2}}, new(fitField[[4]byte]), "V is a [4]uint8"},
		{[]int{1, 2, 3}, new([2]int), "elements that have arrived is 3"},
		{[]int{1, 2, 3}, new([4]byte), "elements that have arrived is 3"},
		{[]int{}, new([2]int), "elements that have arrived is 0"},
		{[][]float64{{0.1, 0.2}, {0.1, 0.2, 0.3}}, new([][2]float64), "[1] is a [2]float64"},
		{[][]any{{0.1, 0.2}, {0.1, int64(1<<53 + 1)}}, new([][2]float64), "[1][1] is a float64"},
		{[][]int{{1, 2}, {3}}, new([]*[2]int), "[1] is a [2]int"},
		{map[string][]int{"a": {1}}, new(map[string]**[2]int), "[a] is a [2]int"},
		{map[[3]int]bool{{}: true}, new(map[[2]int]bool), "[key] is a [2]int"},
		{fitWalked[[]int]{time.Now(), []int{1}}, new(fitWalked[[2]int]), "V is a [2]int"},
		{fitRenamed[[]int]{[]int{1}}, new(fitRenamed[[2]int]), "V is a [2]int"},
		{fitInOrder[[]int]{V: []int{1}}, new(fitInOrder[[2]int]), "V is a [2]int"},
		{int64(1<<53 + 1), new(float64), "is a float64, which cannot hold 9007199254740993 exactly"},
		{int64(-(1<<53 + 1)), new(float64), "cannot hold -9007199254740993"},
		{uint64(math.MaxUint64), new(float64), "cannot hold 18446744073709551615"},
		{[]int{1, 1<<24 + 1}, new([]float32), "[1] is a float32"},
		{[]any{float32(1), 0.5, math.Pi}, new([]float32), "[2] is a float32"},
		{-(1<<24 + 1), new(float32), "cannot hold -16777217"},
		{math.Pi, new(float32), "cannot hold 3.141592653589793"},
		{1e-60, new(float32), "cannot hold 1e-60"},
		{1e60, new(float32), "overflows"},
		{300, new(uint8), "overflows"},
		{1.5, new(int), "cannot unmarshal"},

		{JSON(`[1,2,3]`), new([2]int), "elements that have arrived is 3"},
		{JSON(`{"v":{"a":[[1]]}}`), new(fitField[map[string][]*[2]byte]), "V[a][0] is a [2]uint8"},
		{JSON(` [ { "a\"]" : [ 1 , 2 ] } , { "}" : [ ] } ] `), new([]map[string][2]int), "[1][}] is a [2]int"},
		{JSON(`{"\u0056":[1]}`), new(fitField[[2]int]), "V is a [2]int"},
		{JSON(`[["a,b"]]`), new([][2]string), "[0] is a [2]string"},
		{JSON(`[1,2,9007199254740993]`), new([3]float64), "[2] is a float64"},
		{JSON(`["a",[1]]`), new(fitInOrder[[2]int]), "V is a [2]int"},
		{JSON(`{"1":[1]}`), new(fitRenamed[[2]int]), "V is a [2]int"},
		{JSON(`9007199254740993`), new(float64), "cannot hold 9007199254740993"},
		{JSON(`[0.5,-16777217]`), new([]float32), "[1] is a float32"},
		{JSON(`{"V":"9007199254740993"}`), new(fitQuoted), "V is a float64"},
		{JSON(`[18446744073709551617]`), new(any), "declare a big.Int"},
	} {
		if err := fitSend(t, tt.sent, tt.into); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%#v into a %T: got %v, want %q", tt.sent, tt.into, err, tt.want)
		}
	}
}

func TestDecode_takesWhatFits(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ sent, want any }{
		{[]byte{1, 2}, [2]byte{1, 2}},
		{[][]int{{1, 2}, nil}, [][2]int{{1, 2}, {}}},
		{[]int64{0, 1 << 53, 1 << 60, math.MinInt64}, []float64{0, 1 << 53, 1 << 60, math.MinInt64}},
		{[]float64{0.1, float64(float32(0.1)), math.Inf(1)}, []float32{0.1, 0.1, float32(math.Inf(1))}},
		{float32(0.5), 0.5},
		{[][][]float64{{{0.1}}, {{0.2}, {0.3}}, {}}, [][][1]float64{{{0.1}}, {{0.2}, {0.3}}, {}}},
		{fitInOrder[[]int]{A: "a", V: []int{1}}, fitInOrder[[1]float32]{A: "a", V: [1]float32{1}}},

		{JSON(`[0.1,3.141592653589793,1e-60,16777216,12345679000,123456789.5]`), []float32{0.1, math.Pi, 0, 1 << 24, 12345679000, 123456789.5}},
		{JSON(`[12345678901234567000,9007199254740992,1152921504606846976]`), []float64{12345678901234567000, 1 << 53, 1 << 60}},
		{JSON(`[100000000000000000000]`), []any{1e20}},
		{JSON(`{"V":null}`), fitField[[2]int]{}},
		{JSON(`[7,8,9]`), fitLength{3}},
		{JSON(`["ffffffff-ffff-ffff-ffff-ffffffffffff"]`), [1]uuid.UUID{uuid.Max}},
	} {
		into := reflect.New(reflect.TypeOf(tt.want))
		if err := fitSend(t, tt.sent, into.Interface()); err != nil || !reflect.DeepEqual(into.Elem().Interface(), tt.want) {
			t.Errorf("%#v: got %v, %v; want %v", tt.sent, into.Elem(), err, tt.want)
		}
	}
}

func BenchmarkDecode(b *testing.B) {
	type plain struct {
		Name string
		Tags []string
		N    int
	}
	type priced struct {
		Name  string
		Tags  []string
		Price float64
	}
	for name, v := range map[string]any{
		"plain":  plain{"a", []string{"b", "c"}, 7},
		"float":  priced{"a", []string{"b", "c"}, 0.7},
		"floats": slices.Repeat([]float32{0.12345678}, 1000),
		"arrays": slices.Repeat([][3]float64{{1.5, 2.5, 3.5}}, 100),
	} {
		for format, encode := range map[string]func(any) ([]byte, error){"cbor": Encode, "json": EncodeJSON} {
			data, _ := encode(v)
			b.Run(name+"/"+format, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := Decode(data, reflect.New(reflect.TypeOf(v)).Interface(), true); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// What skips the check must be what the check would take.
func FuzzListCounter_agreesWithTheCheck(f *testing.F) {
	type shape struct {
		Points []*[2]int
		Names  map[string][1][2]string
		Other  any
	}
	f.Add(`{"points":[[1,2],null], "Names":{"a\"":[["]",","]]},"Other":[{"x":[1]}],"Unknown":[[]]}`)
	f.Add(`{"Other":{},"Points":[[1,2],[true]]}`)
	f.Add(`{"Other":"\\","Names":{"":[["a"]]}}`)
	p := planOf(reflect.TypeFor[shape]())
	f.Fuzz(func(t *testing.T, text string) {
		data, err := fromJSON([]byte(text), true)
		if err != nil || json.Unmarshal([]byte(text), new(shape)) != nil || jsonMayNotFit(JSON(text), p) {
			return
		}
		if err := (&fitChecker{reader: reader{data}, fromJSON: true}).value(p); err != nil {
			t.Errorf("%s skips the check, which says: %v", text, err)
		}
	})
}

// The check reads data from other processes. It must not panic, and must take what a type has sent itself.
func FuzzUnmarshal_checksTheFit(f *testing.F) {
	type shape struct {
		Points []*[2]float32
		Names  map[float64][2]byte
		Pair   fitInOrder[[]float64]
	}
	seed, _ := Marshal(shape{[]*[2]float32{{0.1, 2}, nil}, map[float64][2]byte{1: {}}, fitInOrder[[]float64]{V: []float64{1}}})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var got, again shape
		if Unmarshal(data, &got) != nil {
			return
		}
		if data, err := Marshal(got); err == nil {
			if err := Unmarshal(data, &again); err != nil {
				t.Errorf("%+v: %v", got, err)
			}
		}
	})
}
