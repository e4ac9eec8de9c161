package value

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

func TestFormatOf_namesThePlacesOfDurations(t *testing.T) {
	t.Parallel()
	// Named types of these packages would count as messages of Tandem.
	type step = struct {
		Limit *time.Duration `json:"limit" cbor:"max"`
		Extra any
	}
	type wrapped = struct {
		time.Duration
		N int
	}
	second := time.Second
	for _, c := range []struct {
		arg  any
		want string
	}{
		{map[string]any{"wait": 3}, "go"},
		{map[string]any{"wait": second, "at": time.Time{}, "name": "a", "data": []byte{1}}, "go-durations"},
		{map[string]any{"wait": second, "seconds": 3}, "go-durations~.wait"},
		{map[string]any{"a.b +*,~": second, "raw": json.RawMessage("3")}, "go-durations~.a%2Eb%20%2B%2A%2C%7E"},
		{[]any{3, second}, "go-durations~.1"},
		{slices.Repeat([]step{{&second, 3}}, 1000), "go-durations~.*.max"},
		{[]step{{Extra: 3}, {Extra: []time.Duration{1}}}, "go-durations~.1.Extra.*"},
		{map[time.Duration]int{second: 3}, "go-durations~.!"},
		{map[int]any{7: second}, "go-durations~.7"},
		{wrapped{second, 3}, "go-durations~.Duration"},
		{slices.Repeat([]any{second, 3}, 1000), "go-mixed"},
	} {
		if got := FormatOf(c.arg); got != c.want {
			t.Errorf("a %T has the format %q, want %q", c.arg, got, c.want)
		}
	}
}
