package value_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

// cborNamed has a name in a cbor tag, so its JSON is made from CBOR.
type cborNamed struct {
	Wait  time.Duration `cbor:"w"`
	Price any           `cbor:"p"`
}

func TestJSON_keepsFloatsAndIntegersApart(t *testing.T) {
	t.Parallel()
	sent := []any{10.0, math.Copysign(0, -1), 1e19, 1e20, 1e21, float32(3), 10, -10, uint64(math.MaxUint64), struct{ Price float64 }{2}}
	want := []any{10.0, math.Copysign(0, -1), 1e19, 1e20, 1e21, 3.0, uint64(10), int64(-10), uint64(math.MaxUint64), map[string]any{"Price": 2.0}}
	typed := func(list any) (text string) {
		for _, v := range list.([]any) {
			if m, ok := v.(map[string]any); ok {
				v = m["Price"]
			}
			text += fmt.Sprintf("%T(%v) ", v, v)
		}
		return text
	}
	for way, encode := range map[string]func(any) ([]byte, error){"as JSON": value.EncodeJSON, "converted by a pool": value.Encode} {
		for _, v := range []any{struct {
			P any `json:"p"`
		}{sent}, cborNamed{Price: sent}} {
			var got cborNamed
			payload, err := encode(v)
			if err == nil {
				payload, err = value.DecodeJSON(payload)
			}
			if err == nil {
				err = value.DecodeStored(payload, &got)
			}
			if err != nil || typed(got.Price) != typed(want) {
				t.Errorf("%s: %s is read as %#v, %v", way, payload, got.Price, err)
			}
		}
	}
}

func TestDecodeStored_readsTheValuesOfOtherLanguages(t *testing.T) {
	t.Parallel()
	var plain struct {
		Wait  time.Duration
		Count int
	}
	if err := value.DecodeStored([]byte(`{"wait":"PT5S","count":3.0}`), &plain); err != nil || plain.Wait != 5*time.Second || plain.Count != 3 {
		t.Errorf("got %+v, %v", plain, err)
	}
	var other cborNamed
	if err := value.DecodeStored([]byte(`{"w":"PT5S"}`), &other); err != nil || other.Wait != 5*time.Second {
		t.Errorf("got %+v, %v", other, err)
	}
}

func TestJSON_errorsNameTheField(t *testing.T) {
	t.Parallel()
	_, notANumber := value.EncodeJSON(struct{ Prices []float64 }{[]float64{1, math.NaN()}})
	payload, _ := value.Encode(map[string][]float64{"ratios": {1, math.Inf(1)}})
	_, infinite := value.DecodeJSON(payload)
	for want, err := range map[string]error{
		"ratios[1] is +Inf: send null":               infinite,
		"Prices[1] has no form in JSON":              notANumber,
		"ids[0] is the integer 18446744073709551617": value.DecodeStored([]byte(`{"ids":[18446744073709551617]}`), new(any)),
		"P is a float32":                             value.DecodeStored([]byte(`{"P":16777217.0}`), new(struct{ P float32 })),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
