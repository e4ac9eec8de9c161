package value_test

import (
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

type (
	audit struct {
		By string
		At time.Time
	}
	tree struct {
		Name  string
		Parts []*tree `json:"parts,omitempty"`
	}
	// A label has exported fields, and marshalers that are not called.
	label struct{ Key, Value string }
	// A counted has data beside a lock and a cache.
	counted struct {
		Name string
		mu   sync.Mutex
		hits map[string]int
	}
)

func (l label) MarshalText() ([]byte, error) { return []byte(l.Key + "=" + l.Value), nil }

func (l *label) UnmarshalText(text []byte) error {
	l.Key, l.Value, _ = strings.Cut(string(text), "=")
	return nil
}

// released returns pointers to values whose payloads must not change.
func released() map[string]any {
	at := time.Unix(1e9, 0).UTC()
	return map[string]any{
		"numbers": &struct {
			A    int8
			B    uint64
			C    float32
			D, E float64
			At   time.Time
		}{-128, math.MaxUint64, 0.1, -0.1, math.Inf(1), time.Time{}},
		"containers": &struct {
			Nil, Empty []string
			Bytes      []byte
			Array      [2]byte
			Map        map[int]*bool
			Err        error
		}{Empty: []string{}, Bytes: []byte{0}, Array: [2]byte{1, 2}, Map: map[int]*bool{-1: new(true)}},
		"omitted": &struct {
			A   int        `json:"a,omitempty"`
			B   struct{}   `cbor:"b,omitempty"`
			C   time.Time  `json:"c,omitzero"`
			D   netip.Addr `cbor:"d,omitempty"`
			E   *int       `cbor:"e,omitempty"`
			F   int        `json:"-"`
			Err error      `json:",omitempty"`
		}{E: new(0)},
		"keyasint": &struct {
			A  string    `cbor:"-1,keyasint"`
			At time.Time `cbor:"2,keyasint"`
		}{"a", at},
		"toarray": &struct {
			_  struct{} `cbor:",toarray"`
			At time.Time
			N  int
		}{At: at, N: 1},
		"embedded": &struct {
			audit
			N int
		}{audit: audit{"me", at}},
		"embedded-time": &struct {
			time.Time
			Note string
		}{Time: at},
		"recursive": &tree{"a", []*tree{{Name: "b"}, nil}},
		"any":       &[]any{uint64(1), int64(-1), 0.5, "a", []byte{1}, nil, []any{true}},
		"uuid":      &map[uuid.UUID]uuid.UUID{{1}: {2}},
		"addresses": &struct {
			A netip.Addr
			B net.IP
			C *url.URL
		}{netip.MustParseAddr("192.0.2.1"), net.IP{192, 0, 2, 1}, &url.URL{Scheme: "https", Host: "example.com"}},
		"big": &[]*big.Int{big.NewInt(-1), new(big.Int).Lsh(big.NewInt(1), 70)},
		"text-and-kind": &struct {
			A slog.Level
			B json.RawMessage
			C json.Number
			D label
		}{slog.LevelWarn, json.RawMessage(`{}`), "12", label{"k", "v"}},
		"cache": &counted{Name: "a"},
		"zero-opaque": &struct {
			A money
			B big.Rat
		}{},
		"protobuf":      &apipb.Api{Name: "a", Methods: []*apipb.Method{{Name: "m", RequestStreaming: true}}},
		"protobuf-none": &emptypb.Empty{},
	}
}

// testdata/released.txt has the payloads of those values. A change to it needs a new number of the protocol.
func TestPayload_isStable(t *testing.T) {
	golden, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	values := released()
	if lines := strings.Count(string(golden), "\n"); lines != len(values) {
		t.Errorf("%d payloads for %d values", lines, len(values))
	}
	for line := range strings.Lines(string(golden)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		want := values[name]
		data, err := hex.DecodeString(digits)
		if err != nil {
			t.Fatal(err)
		}
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		if err := value.Decode(data, got, true); err != nil || differs(want, got) != "" {
			t.Errorf("%s is read wrongly: %v\n%s", name, err, differs(want, got))
		}
		if ours, err := value.Encode(want); err != nil || string(ours) != string(data) {
			t.Errorf("%s is %x, %v, want %x", name, ours, err, data)
		}
	}
}
