package value_test

import (
	"bytes"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

// arrives returns the value that an endpoint with the argument type T receives.
func arrives[T any](t *testing.T, data []byte) (v T, err error) {
	t.Helper()
	err = value.Decode(data, &v, true)
	return v, err
}

func parse(t *testing.T, text string) value.JSON {
	t.Helper()
	j, err := value.ParseJSON([]byte(text))
	if err != nil {
		t.Fatalf("ParseJSON(%s): %v", text, err)
	}
	return j
}

func TestParseJSON_saysWhatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"": "nothing there", " \n": "nothing there", "{": "unexpected end", "1 2": "after top-level value",
		"\"\xff\xfe\"": "byte 1 is not UTF-8", "{\"é\xc3\": 1}": "byte 4 is not UTF-8",
	} {
		if v, err := value.ParseJSON([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseJSON(%q) = %s, %v, want an error with %q", text, v, err, want)
		}
	}
}

// JSON is not converted between a sender and a reader of JSON.
func TestJSON_staysJSON(t *testing.T) {
	for _, text := range []string{`{"b":1.0,"a":[1e3,18446744073709551617,0.10,1e999]}`, `"\u00e9<"`, `null`} {
		data := parse(t, text).Encode()
		if got, err := value.DecodeJSON(data); string(got) != text || err != nil {
			t.Errorf("%s became %s, %v", text, got, err)
		}
	}
}

type order struct {
	ID    int            `json:"id"`
	At    time.Time      `json:"at,omitzero"`
	Raw   []byte         `json:"raw,omitempty"`
	Sizes map[int]string `json:"sizes,omitempty"`
	Extra any            `json:"extra,omitempty"`
	Ratio float32        `json:"ratio,omitempty"`
}

// An endpoint in Go gets JSON as encoding/json decodes it, and callers get its values as
// encoding/json encodes them.
func TestJSON_ofTypedEndpoints(t *testing.T) {
	const text = `{"id":7,"at":"2026-01-02T03:04:05.6+01:00","raw":"aGk=","sizes":{"1":"<one>"},"extra":{"n":[3,-3,3.5,36893488147419103232]},"ratio":0.1}`
	data := parse(t, text).Encode()
	got, err := arrives[order](t, data)
	want := order{
		ID: 7, At: time.Date(2026, 1, 2, 3, 4, 5, 6e8, time.FixedZone("", 3600)), Raw: []byte("hi"), Sizes: map[int]string{1: "<one>"},
		Extra: map[string]any{"n": []any{uint64(3), int64(-3), 3.5, 36893488147419103232.0}}, Ratio: 0.1,
	}
	if !got.At.Equal(want.At) || err != nil {
		t.Errorf("time %v, %v", got.At, err)
	}
	got.At = want.At
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	want.Extra = big.NewInt(0).Lsh(big.NewInt(1), 65)
	if data, err = value.Encode(want); err != nil {
		t.Fatal(err)
	}
	back, err := value.DecodeJSON(data)
	if want := strings.Replace(text, `{"n":[3,-3,3.5,36893488147419103232]}`, "36893488147419103232", 1); string(back) != want || err != nil {
		t.Errorf("got  %s, %v\nwant %s", back, err, want)
	}
}

func TestJSON_mistakesOfCallersAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		`{"id":"x"}`: "id", `{"ID2":1}`: "ID2", `{"raw":"%"}`: "base64", `{"extra":1e999}`: "out of range", `[]`: "array",
	} {
		data := parse(t, text).Encode()
		if got, err := arrives[order](t, data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s became %+v, %v, want an error with %q", text, got, err, want)
		}
	}
}

// Names in tags for CBOR hold for JSON, too.
func TestJSON_tagsForCBOR(t *testing.T) {
	type tagged struct {
		Size int    `cbor:"size_in_bytes"`
		Key  string `cbor:"-"`
	}
	data := parse(t, `{"size_in_bytes":3}`).Encode()
	if got, err := arrives[tagged](t, data); got.Size != 3 || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	data = parse(t, `{"Key":"x"}`).Encode()
	if got, err := arrives[tagged](t, data); err == nil {
		t.Errorf("a field that does not travel was set: %+v", got)
	}
}

func TestDecodeJSON_refusesWhatJSONCannotHold(t *testing.T) {
	for _, v := range []any{math.NaN(), []any{math.Inf(1)}, map[float64]int{1.5: 1}, map[any]any{"1": 1, 1: 2}, "caf\xe9"} {
		data, err := value.Encode(v)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := value.DecodeJSON(data); err == nil {
			t.Errorf("%v became %s, want an error", v, got)
		}
	}
}

// Raw bytes carry no type, so both sides must declare []byte.
func TestPayload_bytesAreNoValues(t *testing.T) {
	encoded, err := value.Encode([]byte("hi"))
	if err != nil {
		t.Fatal(err)
	}
	for _, raw := range [][]byte{nil, []byte("hi"), {0xa0}, {5}, encoded} {
		data := value.EncodeRaw(raw)
		if got, err := value.DecodeRaw(data); !bytes.Equal(got, raw) || err != nil {
			t.Errorf("%q arrives as %q, %v", raw, got, err)
		}
		if n, err := arrives[int](t, data); err == nil {
			t.Errorf("%q arrives as the number %d", raw, n)
		}
	}
	text, err := value.Encode("hi")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := value.DecodeRaw(text); err == nil {
		t.Errorf("text arrives as the bytes %q", got)
	}
	if got, err := value.DecodeJSON(value.EncodeRaw([]byte("hi"))); string(got) != `"aGk="` || err != nil {
		t.Errorf("in JSON, bytes are %s, %v", got, err)
	}
}

// Only raw bytes have no mark, even if they happen to be valid CBOR.
func TestPayload_withoutAMarkIsNoValue(t *testing.T) {
	bare, err := value.Marshal(order{ID: 7})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := arrives[order](t, bare); err == nil {
		t.Errorf("bytes arrive as %+v", got)
	}
}

// Any bytes may come from another node.
func FuzzDecodeJSON(f *testing.F) {
	for _, v := range []any{1.5, []int{1}, map[int]string{1: "a"}, time.Unix(1, 2), "x", -1, new(big.Int).Lsh(big.NewInt(1), 70)} {
		data, err := value.Encode(v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte("\xbf\x61a\x9f\xf9\x3c\x00\x7f\x61b\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		j, err := value.DecodeJSON(append([]byte(value.Mark), data...))
		if err != nil {
			return
		}
		if _, err := value.ParseJSON(j); err != nil {
			t.Errorf("%x became %s: %v", data, j, err)
		}
	})
}

// A key that is not equal to itself neither multiplies nor panics.
func TestDecode_keysThatAreNaN(t *testing.T) {
	var deep any = 1
	for range 30 {
		deep = map[float64]any{math.NaN(): deep}
	}
	data, err := value.Encode(deep)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := arrives[any](t, data); err != nil || len(got.(map[any]any)) != 1 {
		t.Errorf("%v, %v", got, err)
	}
	if got, err := arrives[map[float64]any](t, data); err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}

type base struct{ Meta any }

// Numbers in an embedded struct are numbers, too.
func TestJSON_embeddedStruct(t *testing.T) {
	data := parse(t, `{"Meta":[3]}`).Encode()
	if got, err := arrives[struct{ base }](t, data); err != nil || !reflect.DeepEqual(got.Meta, []any{uint64(3)}) {
		t.Errorf("%#v, %v", got, err)
	}
}
