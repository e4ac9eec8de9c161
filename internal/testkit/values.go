package testkit

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"time"
)

// A Sample has a field of every kind that all encodings support: between nodes, to a worker, and as JSON.
type Sample struct {
	Bool      bool
	Small     int8
	Int       int64
	Uint      uint64 `json:"uint"`
	Float     float64
	Short     float32
	Text      string `json:"text,omitempty"`
	Bytes     []byte
	At        time.Time
	Past      *time.Time
	Wait      time.Duration
	Names     []string
	Ages      map[int]string
	Pair      Pair[string, *int]
	Extra     any
	Parts     map[string]*Sample
	Addresses [2]Address
	Address
}

// A Pair is a generic type.
type Pair[A, B any] struct {
	First  A
	Second B
}

// An Address is embedded in a [Sample].
type Address struct{ City string }

// NewSample returns a Sample with values derived from seed. Its Parts are nested levels deep.
func NewSample(seed uint64, levels int) *Sample {
	r := rand.New(rand.NewPCG(seed, uint64(levels)))
	some := r.IntN(100)
	at := moment(r)
	s := &Sample{
		Bool: r.IntN(2) == 0, Small: math.MinInt8, Int: pick[int64](r, math.MinInt64, -1, 0, math.MaxInt64), Uint: pick[uint64](r, 0, math.MaxUint64, r.Uint64()),
		Float: pick[float64](r, 0, 1, 1e300, math.SmallestNonzeroFloat64, r.NormFloat64()), Short: pick[float32](r, 0.1, math.MaxFloat32, float32(r.NormFloat64())),
		Text: pick(r, "", "größe <&> \u2028", "\x00\n", `"\`), Bytes: pick(r, nil, []byte{}, []byte{0, 0xff}), At: moment(r), Past: pick(r, nil, &at),
		Wait: time.Duration(r.Int64()), Names: pick(r, nil, []string{}, []string{"a", ""}), Ages: pick(r, nil, map[int]string{}, map[int]string{-1: "x", 7: "y"}),
		Pair:    Pair[string, *int]{"x", pick(r, nil, &some)},
		Extra:   pick[any](r, nil, true, uint64(3), int64(-3), 0.5, "text", []any{"a", nil}, map[string]any{"b": []any{uint64(1)}}),
		Address: Address{"Łódź"},
	}
	if levels > 0 {
		s.Parts = map[string]*Sample{"nothing": nil, "": NewSample(seed+1, levels-1)}
	}
	return s
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// moment returns a random time with a zone offset, in the form that time.Parse returns.
func moment(r *rand.Rand) time.Time {
	offset := (r.IntN(96) - 48) * 900
	text := time.Unix(r.Int64N(4e9), r.Int64N(1e9)).In(time.FixedZone("", offset)).Format(time.RFC3339Nano)
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return at
}

// Changed describes the first field in which got differs from s. It returns "" if they are equal.
func (s *Sample) Changed(got *Sample) string {
	if reflect.DeepEqual(s, got) {
		return ""
	}
	if got == nil {
		return "nothing has arrived"
	}
	want, have := reflect.ValueOf(*s), reflect.ValueOf(*got)
	for i := range want.NumField() {
		if a, b := want.Field(i).Interface(), have.Field(i).Interface(); !reflect.DeepEqual(a, b) {
			return fmt.Sprintf("%s: sent %#v, got %#v", want.Type().Field(i).Name, a, b)
		}
	}
	return "something"
}
