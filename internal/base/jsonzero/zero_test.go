package jsonzero

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func TestIs_acceptsOnlyWhatZeroValuesWrite(t *testing.T) {
	t.Parallel()
	for want, texts := range map[bool][]string{
		true: {`0`, `0.0`, `""`, `null`, `false`, `[]`, `{}`, ` [ ] `, `{"a":{"b":[],"d":{}},"c\"":""}`},
		false: {
			``, `{`, `0 0`, `1`, `10`, `0.01`, `-1`, `true`, `" "`, `"00"`, `"null"`, `"AAA="`, `"0001-01-01T00:00:01Z"`,
			`"0"`, `"false"`, `[0]`, `[0,0]`, `[""]`, `[{}]`, `[0,1]`, `[[0],[0]]`, `{"a":0,"b":1}`, `{"7":false}`, `{"":0}`,
		},
	} {
		for _, text := range texts {
			if Is([]byte(text)) != want {
				t.Errorf("Is(%s) is not %t", text, want)
			}
		}
	}
}

type (
	inner struct{ N *int }
	left  struct {
		Deep   *int
		Hidden struct{ Gone *int }
		Tie    struct{ Gone *int }
	}
	right struct {
		Other inner `json:"Tie"`
	}
	outer struct {
		left
		right
		Hidden  inner
		Named   *int `json:"named" cbor:",omitzero"`
		Invalid *int `json:"a\\b"` //nolint:staticcheck // encoding/json ignores an invalid name, and so must we.
		Skipped int  `json:"-"`
		List    []*inner
		Map     map[string]inner
		Any     any
		Raw     json.RawMessage
		Self    *outer
	}
)

func TestDecode_dropsOnlyUnknownMembersThatAreZero(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"Gone":0}`,
		`{"Gone":0, "Deep":0, "Skipped":0, "NAMED":0, "Invalid":0}`,
		`{"Gone":"","\u006eamed":0}`,
		`{"Hidden":{"Gone":0,"N":0},"Tie":{"Gone":0,"N":0}}`,
		`{"List":[{"Gone":[]},null,{"N":0,"Gone":{}}],"Map":{"Gone":{"Gone":false},"]\"":{}}}`,
		`{"Gone":null,"Any":{"Gone":0},"Raw":{"Gone":0},"Self":{"Self":{"Gone":0}}}`,
	} {
		var got, want outer
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatal(err)
		}
		if err := Decode([]byte(text), &got, false); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		`{"Gone":0,"Set":1}`:               `"Set"`,
		`{"List":[{"Gone":0},{"Gone":1}]}`: `"Gone"`,
		`{"Gone":0,"Deep":"one"}`:          "Deep",
		`{"Gone":0,`:                       "EOF",
	} {
		if err := Decode([]byte(text), new(outer), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %s", text, err, want)
		}
	}
}

func FuzzDecode_agreesWithPackageJSON(f *testing.F) {
	f.Add(`{"Gone":[0,0],"List":[{"x":{"a":""},"N":0}],"Map":{"\\":{"y":null}},"self":{"named":0,"Tie":{"z":"0"}}}`)
	f.Add(strings.Repeat(`{"Gone":0,"Self":`, 200) + "null" + strings.Repeat("}", 200))
	f.Fuzz(func(t *testing.T, text string) {
		var got, want outer
		if Decode([]byte(text), &got, false) != nil || !json.Valid([]byte(text)) {
			return
		}
		err := json.Unmarshal([]byte(text), &want)
		gotText, _ := json.Marshal(got) // This also removes the white space of Raw.
		wantText, _ := json.Marshal(want)
		if err != nil || string(gotText) != string(wantText) {
			t.Errorf("%s: got %s, want %s, %v", text, gotText, wantText, err)
		}
	})
}
