package tagged

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// packedText returns a packed value as a run keeps it.
func packedText(value string, parts ...string) string {
	lengths := make([]string, len(parts))
	for i, part := range parts {
		lengths[i] = fmt.Sprint(len(part))
	}
	head := "[" + value + ",[" + strings.Join(lengths, ",") + "]]"
	data := append(binary.BigEndian.AppendUint32([]byte(Magic), uint32(len(head))), head...)
	for _, part := range parts {
		data = append(append(data, make([]byte, (alignment-len(data)%alignment)%alignment)...), part...)
	}
	text, _ := json.Marshal(data)
	return string(text)
}

// noted returns the note of a record with an ownForm.
func noted(own string) string {
	var data bytes.Buffer
	w := zlib.NewWriter(&data)
	_, _ = w.Write([]byte(own))
	_ = w.Close()
	text, _ := json.Marshal(data.Bytes())
	return ownNote + string(text) + "}"
}

// The tests of the Python package compare many more values with what pydantic writes.
func TestPlain_removesTags(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{`{"a":{"$tuple":[1,10.0]},"$fields.note":{}}`, `{"a":[1,10.0]}`},
		{`{"$dict":[["$tuple",[1]]]}`, `{"$tuple":[1]}`},
		{`{"$dict":[["a",{"unset":[]}],["a",1]]}`, `{"a":1}`},
		{`{"$is:Path":"a.txt"}`, `"a.txt"`},
		{`{"$timedelta":[-1,86399,750000]}`, `"-PT0.25S"`},
		{`{"$datetime":["2026-01-02T03:04:05+00:00",0,null]}`, `"2026-01-02T03:04:05Z"`},
		{packedText(`{"$array":[0,[2,1],">i2"]}`, "\xff\xfe\x01\x00"), `[[-2],[256]]`},
		{packedText(`{"$bytes":0}`, `{"plain":1}`), `"eyJwbGFpbiI6MX0="`},
		{packedText(`3`, `{"plain":{"area":9}}`), `{"area":9}`},
		{packedText(`[1,2]`, `{"patch":{"items":[null,["2"]]}}`), `[1,"2"]`},
		{`[{"a":1,"\u00e9":2,"c":3,` + noted(`{"patch":{"items":[{"é":[],"c":[null],"d":[[4]]}]}}`) + `}]`, `[{"a":1,"c":null,"d":[4]}]`},
		{`{"$dict":[["a",{"unset":[],` + noted(`{"patch":{"b":[2]}}`) + `}],["a",1]]}`, `{"a":1,"b":2}`},
		{`{"a\"$fields.note":{"json":"x"}}`, `{"a\"$fields.note":{"json":"x"}}`},
		{`{"$set":["b",10,{"$tuple":[10]},"\u00e9",true,{"$tuple":[9,1]},-9.5,null,"a"]}`, `[null,true,-9.5,10,"a","b","\u00e9",[9,1],[10]]`},
		{`{"$frozenset":[9007199254740993,9007199254740992]}`, `[9007199254740992,9007199254740993]`},
	} {
		if got, err := Plain([]byte(c[0])); err != nil || string(got) != c[1] {
			t.Errorf("%s becomes %s, %v; want %s", c[0], got, err, c[1])
		}
	}
}

func TestPlain_refusesWhatJSONLacks(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{`[{"$float":"nan"}]`, "the number nan"},
		{`{"a":[1,{"$dict":[[7,{"$float":"inf"}]]}]}`, `the number inf in result.a[1]["7"]`},
		{`{` + noted(`{"refused":"result is hidden"}`) + `}`, "result is hidden"},
		{`{"a":1,` + noted(`{"patch":{"a":{"b":[1]}}}`) + `}`, "damaged"},
		{`{"$fields.note":{"json":"x"}}`, "damaged"},
		{`{"$later":1}`, "does not know"},
		{`{"$is:pandas.DataFrame":{}}`, "pandas.DataFrame"},
		{`{"$dict":[[1,0],["1",0]]}`, "two keys"},
		{packedText(`{"$secret":0}`, `"hunter2"`), "secret"},
		{packedText(`1`, `{"refused":"result is hidden"}`), "result is hidden"},
		{packedText(`[{"$bytes":0},{"$bytes":0}]`, "a"), "damaged"},
		{packedText(`{"$array":[0,[3],"<i2"]}`, "ab"), "damaged"},
		{packedText(`{"$array":[0,[1],"<M8[s]"]}`, "12345678"), "dtype"},
	} {
		if got, err := Plain([]byte(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s becomes %s, %v; want an error with %q", c[0], got, err, c[1])
		}
	}
}

func TestPlain_inflatesNoMoreThanItsLimit(t *testing.T) {
	t.Parallel()
	text := `{"a":1,` + noted(`{"plain":"`+strings.Repeat("a", maxOwn)+`"}`) + `}`
	if got, err := Plain([]byte(text)); err == nil {
		t.Errorf("%d bytes become %d", len(text), len(got))
	}
}
