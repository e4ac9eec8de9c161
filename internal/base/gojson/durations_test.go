package gojson_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/gojson"
)

func TestHasDuration_findsOnlyWhatIsWrittenAsNanoseconds(t *testing.T) {
	t.Parallel()
	type skipped = struct {
		Wait time.Duration `json:"-"`
		wait time.Duration
	}
	for want, values := range map[bool][]any{
		true:  {time.Second, new(time.Second), [1]any{time.Second}, map[time.Duration]int{1: 1}, struct{ Wait any }{time.Second}},
		false: {nil, int64(1), time.Now(), []any{1, nil}, []time.Duration{}, (*time.Duration)(nil), skipped{wait: 1}},
	} {
		for _, v := range values {
			if gojson.HasDuration(v) != want {
				t.Errorf("%#v: want %t", v, want)
			}
		}
	}
}
