package gojson

import (
	"encoding/json"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type (
	inner struct{ Price float64 }
	level float64
	order struct {
		*inner
		Count  int
		Quoted float64 `json:"q,string"`
		Own    level   `json:"own"`
		More   any     `json:"more,omitempty"`
	}
	timed struct {
		Wait  time.Duration             `json:"wait"`
		Waits map[time.Duration][]timed `json:"waits"`
		At    *time.Time                `json:"at"`
		Nanos time.Duration             `json:"nanos,string"`
	}
)

func (l level) MarshalJSON() ([]byte, error) { return json.Marshal(float64(l)) }

func TestCorrect_leavesNoFloatAsAnInteger(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]any{
		`10.0`: 10.0,
		`[-0.0,0.0,1,1.5,3.0,100000000000000000000.0,1e+21,"1",null]`: []any{
			math.Copysign(0, -1), 0.0, 1, 1.5, float32(3), 1e20, 1e21, "1", nil,
		},
		`{"Price":1.0,"Count":2,"q":"3","own":4,"more":[[5.0],[]]}`: &order{&inner{1}, 2, 3, 4, [][]float64{{5}, {}}},
		`{"Count":0,"q":"0","own":0}`:                               order{},
		`{"\u003c":2.0,"a\"":{"-1":1.0,"2":1}}`:                     map[string]any{`a"`: map[int]any{-1: 1.0, 2: 1}, "<": new(2.0)},
		`{"::1":1.0}`:                                               map[netip.Addr]float32{netip.IPv6Loopback(): 1},
		`[10,{"a":1},10]`:                                           []any{json.Number("10"), json.RawMessage(`{ "a": 1 }`), big.NewInt(10)},
	} {
		text, err := json.Marshal(v)
		if err == nil {
			text, err = Correct(text, v)
		}
		if string(text) != want {
			t.Errorf("got %s, %v; want %s", text, err, want)
		}
	}
}

func TestMarshal_returnsTheIntegersThatUnmarshalHasPutIntoAnInterface(t *testing.T) {
	t.Parallel()
	const text = `{"Price":1.0,"More":[2,{"a":3}]}`
	var v struct {
		Price float64
		More  any
	}
	err := Unmarshal([]byte(text), &v)
	if got, _ := Marshal(v); err != nil || string(got) != text {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestMarshal_namesTheFieldWithAnInfinity(t *testing.T) {
	t.Parallel()
	_, err := Marshal(&order{More: map[string][]float64{"ratios": {1, math.Inf(1)}}})
	if err == nil || !strings.HasPrefix(err.Error(), "More[ratios][1] has no form in JSON") {
		t.Errorf("got %v", err)
	}
}

func TestUnmarshal_acceptsTheFormsOfOtherLanguages(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	for text, want := range map[string]any{
		`"PT5S"`:                                5 * time.Second,
		`"PT0S"`:                                time.Duration(0),
		`"-P1DT0.000001S"`:                      -day - time.Microsecond,
		`"P1Y35DT1H2M3.5S"`:                     400*day + time.Hour + 2*time.Minute + 3500*time.Millisecond,
		`"PT9223372036.854775807S"`:             time.Duration(math.MaxInt64),
		`5`:                                     time.Duration(5),
		`"2026-01-02T03:04:05.006Z"`:            at,
		`"2026-01-02 03:04:05.006Z"`:            at,
		`"2026-01-02T03:04:05.006Z[UTC]"`:       at,
		`"2026-01-02T03:57:33.006000+00:53:28"`: at,
		`[10.0, -0.0]`:                          []int{10, 0},
		`100000000000000000000.0`:               new(big.Int).Exp(big.NewInt(10), big.NewInt(20), nil),
		`[9007199254740992, 1]`:                 []any{9007199254740992.0, 1.0},
		`{"x":"P1D","at":null,"nanos":"7","waits":{"PT1S":[{"WAIT":"P1W"}],"2":[]}}`: timed{
			Nanos: 7, Waits: map[time.Duration][]timed{time.Second: {{Wait: 7 * day}}, 2: {}},
		},
	} {
		got := reflect.New(reflect.TypeOf(want))
		if err := Unmarshal([]byte(text), got.Interface()); err != nil || !reflect.DeepEqual(got.Elem().Interface(), want) {
			t.Errorf("%s: got %v, %v; want %v", text, got.Elem(), err, want)
		}
	}
}

func TestUnmarshal_namesWhatDoesNotFitAndSaysWhatToDo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text string
		into any
		want string
	}{
		{`{"wait":5.0}`, new(timed), "wait is 5.0, but a time.Duration takes an integer of nanoseconds"},
		{`[{"wait":"P1M"}]`, new([]timed), `[0].wait is "P1M", but`},
		{`"PT"`, new(time.Duration), `the value is "PT", but`},
		{`"P300Y"`, new(time.Duration), "ends at 292 years"},
		{`{"at":"2026-01-02T03:04:05.123456"}`, new(timed), "has no time zone, but a time.Time needs one: send a datetime with a tzinfo"},
		{`{"at":"2026-01-02"}`, new(timed), `at is the date "2026-01-02"`},
		{`{"at":1767323045}`, new(timed), "at is 1767323045, which is no time.Time"},
		{`1.5`, new(int), "cannot unmarshal"},
		{`1234567890123456800.0`, new(int64), "cannot unmarshal"},
		{`{"a":[9007199254740993]}`, new(any), "a[0] is the integer 9007199254740993, which a float64 would round"},
		{`100000000000000000000000`, new(float64), "would round"},
		{`16777217.0`, new(float32), "a float32 would round"},
		{`{`, new(timed), "unexpected end"},
	} {
		if err := Unmarshal([]byte(c.text), c.into); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v; want %q", c.text, err, c.want)
		}
	}
}
