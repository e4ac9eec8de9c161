package value_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

// allocated returns how many bytes f allocates, garbage included.
func allocated(f func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc - before.TotalAlloc)
}

// The gateway counts on these multiples when it admits a body.
func TestJSON_conversionsNeedLittleMemory(t *testing.T) {
	const size = 512 << 10
	list := func(part string) string { return "[" + strings.Repeat(part+",", size/(len(part)+1)) + part + "]" }
	var keys strings.Builder
	for i := 0; keys.Len() < size; i++ {
		fmt.Fprintf(&keys, `"%d":0,`, i)
	}
	for name, c := range map[string]struct {
		text           string
		toCBOR, toJSON float64
	}{
		"zeros": {list("0"), 2, 2}, "fractions": {list("0.5"), 3.5, 2}, "arrays": {list("[]"), 2, 2}, "objects": {list("{}"), 2, 2},
		"words": {list(`"a"`), 2, 2}, "string": {`"` + strings.Repeat("é", size/2) + `"`, 2, 2},
		"escapes": {`"` + strings.Repeat(`a\n\u0001`, size/9) + `"`, 4, 2}, "keys": {"{" + keys.String() + `"":0}`, 2, 12},
	} {
		text := []byte(c.text)
		step := func(what string, most float64, f func() ([]byte, error)) (data []byte) {
			var err error
			times := allocated(func() { data, err = f() }) / float64(len(text))
			t.Logf("%s: %s allocates %.2f times the text", name, what, times)
			if err != nil || times > most {
				t.Fatalf("want at most %v times, and no error: %v", most, err)
			}
			return data
		}
		// Under the race detector, a buffer grows by way of a copy.
		j := value.JSON(step("ParseJSON", 2.2, func() ([]byte, error) { return value.ParseJSON(text) }))
		data := step("Encode", 1.1, func() ([]byte, error) { return j.Encode(), nil })
		step("DecodeJSON", 2.2, func() ([]byte, error) { return value.DecodeJSON(data) })
		data = step("Encode as CBOR", c.toCBOR, func() ([]byte, error) { return j.CBOR() })
		data = append([]byte(value.Mark), data...)
		if back := step("DecodeJSON of CBOR", c.toJSON, func() ([]byte, error) { return value.DecodeJSON(data) }); string(back) != c.text {
			t.Errorf("%s came back as %.40s", name, back)
		}
	}
}

// JSON means the same after it has been CBOR.
func FuzzJSON_byWayOfCBOR(f *testing.F) {
	f.Add(` {"a" : [1,-2,0.5,1e30,18446744073709551616,true,false,null], "\u00e9\n\\":{"":"\ud83d\ude00\u2028\"\b"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var want, got any
		if _, err := value.ParseJSON([]byte(text)); err != nil || json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		data, err := value.JSON(text).CBOR()
		if err != nil {
			t.Fatal(err)
		}
		back, err := value.DecodeJSON(append([]byte(value.Mark), data...))
		if err != nil && strings.Contains(err.Error(), "two keys") {
			return
		}
		if err != nil || json.Unmarshal(back, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s came back as %s, %v", text, back, err)
		}
	})
}
