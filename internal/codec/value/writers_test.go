package value_test

import (
	"database/sql"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// jsonWays are the two ways in which Go programs write and read JSON.
var jsonWays = map[string]struct {
	write func(any) (string, error)
	read  func([]byte, any) error
}{
	"actor": {asJSON, value.DecodeStored},
	"worker": {func(v any) (string, error) {
		text, err := gojson.Marshal(v)
		return string(text), err
	}, gojson.Unmarshal},
}

type (
	// A validated reads its fields with package json, which knows no ISO 8601.
	validated struct{ Wait time.Duration }
	// A nullTime has methods of its own, which write what its embedded time would.
	nullTime struct {
		time.Time
		Valid bool
	}
	// A dated computes a field when it is read.
	dated struct {
		time.Time
		Y int
	}
	// Checked has only a method for reading.
	Checked struct{ ID int }
	Base    struct{ ID, Rank int }
)

func (v *validated) UnmarshalJSON(text []byte) error {
	type plain validated
	return json.Unmarshal(text, (*plain)(v))
}

func (c *Checked) UnmarshalJSON(text []byte) error {
	type plain Checked
	return json.Unmarshal(text, (*plain)(c))
}

func (n nullTime) MarshalJSON() ([]byte, error) {
	if !n.Valid {
		return []byte("null"), nil
	}
	return n.Time.MarshalJSON()
}

func (n *nullTime) UnmarshalJSON(text []byte) error {
	n.Valid = string(text) != "null"
	return n.Time.UnmarshalJSON(text)
}

func (d *dated) UnmarshalJSON(text []byte) error {
	err := d.Time.UnmarshalJSON(text)
	d.Y = d.Year()
	return err
}

// wantJSON checks that v is written as want, and is read back equal.
func wantJSON(t *testing.T, way string, v any, want string) {
	t.Helper()
	text, err := jsonWays[way].write(v)
	if text != want || err != nil {
		t.Errorf("%s: a %T is %s, %v; want %s", way, v, text, err, want)
	}
	got := reflect.New(reflect.TypeOf(v))
	if err := jsonWays[way].read([]byte(text), got.Interface()); err != nil || !reflect.DeepEqual(got.Elem().Interface(), v) {
		t.Errorf("%s: %s is read as %#v, %v", way, text, got.Elem(), err)
	}
}

func TestJSON_hasDurationsInISO8601(t *testing.T) {
	t.Parallel()
	type parts struct {
		time.Duration
		Limit  *time.Duration
		Quoted time.Duration `json:",string"`
		Count  int64
	}
	for want, v := range map[string]any{
		`["PT0S","PT0.000000001S","PT1.5S","PT10S","PT1M","PT1H1S","P1D","-P1DT12H0.5S"]`: []time.Duration{
			0, 1, 1500 * time.Millisecond, 10 * time.Second, time.Minute, time.Hour + time.Second, 24 * time.Hour, -36*time.Hour - time.Second/2,
		},
		`"P106751DT23H47M16.854775807S"`:                            time.Duration(math.MaxInt64),
		`"-P106751DT23H47M16.854775808S"`:                           time.Duration(math.MinInt64),
		`{"PT1S":2.0,"PT2S":0.5}`:                                   map[time.Duration]float64{time.Second: 2, 2 * time.Second: 0.5},
		`{"-PT1S":"a"}`:                                             map[time.Duration]string{-time.Second: "a"},
		`{"Duration":"PT1S","Limit":"PT1H","Quoted":"7","Count":7}`: parts{time.Second, new(time.Hour), 7, 7},
		`[{"Wait":"PT5S"}]`:                                         []validated{{5 * time.Second}},
	} {
		for way := range jsonWays {
			wantJSON(t, way, v, want)
		}
		if payload := must(value.EncodeAs(v, reflect.TypeOf(v), value.Argument)); !value.HasJSONForm(payload) {
			t.Errorf("a pool would not ask for the JSON of a %T", v)
		}
	}
	type named struct {
		Waits map[time.Duration]cborNamed `cbor:"all"`
	}
	wantJSON(t, "actor", named{map[time.Duration]cborNamed{time.Hour: {Wait: time.Second}}}, `{"all":{"PT1H":{"w":"PT1S","p":null}}}`)
}

func TestJSON_readsTheDurationsThatAreStoredAsNanoseconds(t *testing.T) {
	t.Parallel()
	var plain map[time.Duration]validated
	if err := value.DecodeStored([]byte(`{"7":{"Wait":5000000000}}`), &plain); err != nil || plain[7].Wait != 5*time.Second {
		t.Errorf("got %v, %v", plain, err)
	}
	var named map[time.Duration]cborNamed
	if err := value.DecodeStored([]byte(`{"7":{"w":-9223372036854775808}}`), &named); err != nil || named[7].Wait != math.MinInt64 {
		t.Errorf("got %v, %v", named, err)
	}
}

func TestJSON_ignoresAnUnknownDurationOnlyIfItIsZero(t *testing.T) {
	t.Parallel()
	for _, wait := range []time.Duration{0, 1} {
		err := value.Decode(must(value.EncodeJSON(struct{ Wait time.Duration }{wait})), new(Base), true)
		if (err == nil) != (wait == 0) {
			t.Errorf("%v: %v", wait, err)
		}
	}
}

type (
	withTime struct {
		time.Time
		N int
	}
	withPointer struct {
		*time.Time
		N int
	}
	withBig struct {
		big.Int
		N int
	}
	withBigPointer struct {
		*big.Int
		N int
	}
	withAddr struct {
		netip.Addr
		N int
	}
	withUUID struct {
		uuid.UUID
		N int
	}
	withRaw struct {
		json.RawMessage
		N int
	}
	withInterface struct {
		json.Marshaler
		N int
	}
	withHidden struct {
		time.Time
		n int
	}
	withTwo struct { // Neither method is promoted.
		time.Time
		*big.Int
	}
	withURL struct {
		url.URL
		N int
	}
	withLock struct {
		time.Time
		sync.Mutex
		Note string `json:"-"`
	}
	shadowing struct {
		Base
		ID int
	}
)

func TestJSON_refusesWhatAnEmbeddedFieldWouldDrop(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr("192.0.2.1")
	for _, c := range []struct {
		v    any
		want string
	}{
		{withTime{noon, 1}, "the value would lose its field N in JSON"},
		{map[string][]any{"a": {&withTime{noon, 1}}}, "[0] would lose its field N "},
		{struct{ withTime }{withTime{noon, 1}}, "field N "},
		{withPointer{&noon, 1}, "field N "},
		{&withBig{*big.NewInt(5), 1}, "field N "},
		{withBig{*big.NewInt(5), 1}, "field N "},
		{withBigPointer{big.NewInt(5), 1}, "field N "},
		{withBigPointer{nil, 1}, "field N "},
		{withAddr{addr, 1}, "field N "},
		{map[withAddr]int{{addr, 1}: 2}, "field N "},
		{withUUID{uuid.UUID{1}, 1}, "field N "},
		{withRaw{json.RawMessage("{}"), 1}, "field N "},
		{withInterface{noon, 1}, "field N "},
		{withHidden{noon, 1}, "field n "},
		{withTwo{Time: noon}, "field Time "},
		{shadowing{Base{ID: 1}, 2}, "ID in JSON"},
		{withURL{url.URL{User: url.User("ann")}, 1}, "unexported fields"},
		{struct{ Err error }{errors.New("a")}, "unexported fields"},
		{[]string{"\xff"}, "not UTF-8"},
		{map[string]int{"\xff": 1}, "not UTF-8"},
	} {
		for name, way := range jsonWays {
			if text, err := way.write(c.v); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: a %T is %s, %v; want an error with %q", name, c.v, text, err, c.want)
			}
		}
	}
}

func TestJSON_sendsAnEmbeddedFieldThatDropsNothing(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	const text = `"2026-01-02T00:00:00Z"`
	for name, way := range jsonWays {
		for _, v := range []any{withTime{Time: at}, nullTime{at, true}, dated{at, 2026}} {
			wantJSON(t, name, v, text)
		}
		wantJSON(t, name, shadowing{Base{Rank: 1}, 2}, `{"Rank":1,"ID":2}`)
		link := withURL{*must(url.Parse("https://example.com/a?b")), 1}
		wantJSON(t, name, link, string(must(json.Marshal(link))))
		locked := &withLock{Time: at, Note: "local"}
		locked.Lock()
		if got, err := way.write(locked); got != text {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
}

func TestJSON_readerRefusesWhatAnEmbeddedFieldWouldDrop(t *testing.T) {
	t.Parallel()
	type job struct {
		Checked
		N int
	}
	for name, way := range jsonWays {
		wantJSON(t, name, []job{{Checked{1}, 0}}, `[{"ID":1,"N":0}]`)
		for _, into := range []any{new([]job), new([]withRaw)} {
			if err := way.read([]byte(`[{"ID":1,"N":2}]`), into); err == nil || !strings.Contains(err.Error(), `[0] would lose its field "N"`) {
				t.Errorf("%s: got %+v, %v", name, into, err)
			}
		}
	}
}

type (
	// An inDozens and a dozensKey have methods that need a pointer.
	inDozens  int
	dozensKey int
	// A prefixed is a string, whose MarshalText package json skips in a key.
	prefixed string
	// An onlyWritten is read by its fields, so it must be written by them.
	onlyWritten struct{ N int }
	unwritable  int
	// A structKey and an arrayKey are no keys for package json, because their methods need a pointer.
	structKey struct{ n dozensKey }
	arrayKey  [1]dozensKey
)

func (k *structKey) MarshalText() ([]byte, error) { return k.n.MarshalText() }

func (k *structKey) UnmarshalText(text []byte) error { return k.n.UnmarshalText(text) }

func (k *arrayKey) MarshalText() ([]byte, error) { return k[0].MarshalText() }

func (k *arrayKey) UnmarshalText(text []byte) error { return k[0].UnmarshalText(text) }

func (d *inDozens) MarshalJSON() ([]byte, error) { return json.Marshal(int(*d) / 12) }

func (d *inDozens) UnmarshalJSON(text []byte) error { return (*dozensKey)(d).UnmarshalText(text) }

func (d *dozensKey) MarshalText() ([]byte, error) { return (*inDozens)(d).MarshalJSON() }

func (d *dozensKey) UnmarshalText(text []byte) error {
	n, err := strconv.Atoi(string(text))
	*d = dozensKey(n * 12)
	return err
}

func (p prefixed) MarshalText() ([]byte, error) { return []byte("#" + p), nil }

func (p *prefixed) UnmarshalText(text []byte) error {
	*p = prefixed(text[1:])
	return nil
}

func (*onlyWritten) MarshalJSON() ([]byte, error) { return []byte("0"), nil }

func (*unwritable) MarshalJSON() ([]byte, error) { return nil, errors.New("out of order") }

func (*unwritable) UnmarshalJSON([]byte) error { return nil }

func TestJSON_writesWithTheMethodThatReads(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]any{
		`2`:                         inDozens(24),
		`"2"`:                       dozensKey(24),
		`[2]`:                       [1]inDozens{24},
		`{"D":2,"E":3}`:             struct{ D, E inDozens }{24, 36},
		`{"a":2}`:                   map[string]inDozens{"a": 24},
		`{"2":3}`:                   map[dozensKey]inDozens{24: 36},
		`{"#a":"#b"}`:               map[prefixed]prefixed{"a": "b"},
		`{"N":1}`:                   onlyWritten{1},
		`{"N":5}`:                   struct{ N big.Int }{*big.NewInt(5)},
		`"1/3"`:                     *big.NewRat(1, 3),
		`"192.0.2.1"`:               net.ParseIP("192.0.2.1"),
		`{"V":"PT1S","Valid":true}`: sql.Null[time.Duration]{V: time.Second, Valid: true},
	} {
		for way := range jsonWays {
			wantJSON(t, way, v, want)
		}
	}
	type named struct {
		All map[prefixed]inDozens `cbor:"all"`
	}
	wantJSON(t, "actor", named{map[prefixed]inDozens{"a": 24}}, `{"all":{"#a":2}}`)
	wantJSON(t, "actor", map[structKey]string{{24}: "a", {36}: "b"}, `{"2":"a","3":"b"}`)
	wantJSON(t, "actor", map[arrayKey]string{{24}: "a"}, `{"2":"a"}`)
	for name, way := range jsonWays {
		if text, err := way.write(struct{ U unwritable }{}); err == nil || !strings.Contains(err.Error(), "out of order") {
			t.Errorf("%s: got %s, %v", name, text, err)
		}
	}
}

func TestJSON_keepsTheInstantOfATimeWhoseOffsetHasSeconds(t *testing.T) {
	t.Parallel()
	type named struct {
		At map[time.Time]time.Time `cbor:"at"`
	}
	at := time.Date(1880, 1, 1, 1, 0, 0, 0, time.FixedZone("LMT", 53*60+28))
	const text = `"1880-01-01T00:06:32Z"`
	for name, way := range jsonWays {
		if got, err := way.write([]any{at, &at, map[time.Time]int{at: 1}}); got != "["+text+","+text+",{"+text+":1}]" {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
	if got, err := asJSON(named{map[time.Time]time.Time{at: at}}); got != `{"at":{`+text+":"+text+"}}" {
		t.Errorf("got %s, %v", got, err)
	}
}
