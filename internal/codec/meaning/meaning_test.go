package meaning

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
)

// checkGroups requires one hash for the values of each group, and another for each group.
func checkGroups(t *testing.T, of func([]byte) (Hash, bool), groups [][]string) {
	t.Helper()
	seen := make(map[Hash]int)
	for i, group := range groups {
		first, _ := of([]byte(group[0]))
		for _, text := range group {
			if sum, ok := of([]byte(text)); !ok || sum != first {
				t.Errorf("%.80q differs from %.80q, or is refused: %t", text, group[0], !ok)
			}
		}
		if other, ok := seen[first]; ok {
			t.Errorf("%.80q equals %.80q", group[0], groups[other][0])
		}
		seen[first] = i
	}
}

func TestOfJSON_isEqualForEqualValues(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("1,", maxPending)
	checkGroups(t, OfJSON, [][]string{
		{`{"a":1,"b":[{"c":2,"d":3}]}`, ` { "b" : [ {"d":3, "c":2} ], "\u0061":1.0 } `},
		{`{"a":2,"b":1}`},
		{`{"a":1,"b":2}`},
		{`{"a":1,"a":2}`},
		{`{"a":2,"a":1}`},
		{`1`, `1.0`, `0.1e1`, `1E0`},
		{`"1"`},
		{`true`},
		{`-1`},
		{`10`, `10.00`, `1e+1`},
		{`0.1`},
		{`0.01`},
		{`101`},
		{`0`, `0.0`, `0e5`},
		{`-0`, `-0.0`},
		{`9007199254740993`},
		{`9007199254740992`, `9007199254740992E0`},
		{`1e99999999999`},
		{`1e99999999998`},
		{`"é<😀"`, `"\u00e9\u003c\ud83d\ude00"`},
		{`"\ud800"`},
		{`"\ud801"`},
		{`"a\\"`},
		{`[1,2]`},
		{`[2,1]`},
		{`[[1],2]`},
		{`[[1,2]]`},
		{`[12]`},
		{`[]`},
		{`{}`},
		{`null`},
		{`""`},
		{`[` + long + `1]`},
		{`[2,` + long[2:] + `1]`},
		{`"` + long + `"`},
		{`"2` + long[1:] + `"`},
		{`{"$set":[1,2]}`},
		{`{"$set":[2,1]}`},
	})
}

// pack returns a packed value as Python writes it.
func pack(text string, parts ...string) string {
	lengths := make([]int, len(parts))
	for i, part := range parts {
		lengths[i] = len(part)
	}
	head, _ := json.Marshal([]any{json.RawMessage(text), lengths})
	data := append(binary.BigEndian.AppendUint32([]byte(tagged.Magic), uint32(len(head))), head...)
	for _, part := range parts {
		data = append(append(data, make([]byte, -len(data)&15)...), part...)
	}
	return string(data)
}

func TestOfTagged_isEqualForEqualValues(t *testing.T) {
	t.Parallel()
	const two = `{"a":{"$bytes":0},"b":{"$bytes":1}}`
	asText := `"` + base64.StdEncoding.EncodeToString([]byte(pack(two, "x", ""))) + `"`
	checkGroups(t, OfTagged, [][]string{
		{`{"$set":[1,"a",{"$frozenset":[2,3]}]}`, `{"$frozenset":[{"$frozenset":[3,2]},"a",1]}`},
		{`{"$set":[1,2]}`},
		{`[1,2]`},
		{`{"$tuple":[1,2]}`},
		{`{"$tuple":[2,1]}`},
		{`{"$set":[1,2],"a":0}`, `{"a":0,"$set":[1,2]}`},
		{`{"$set":[2,1],"a":0}`},
		{`{"$bytes":7,"a":0}`},
		{`{"$dict":[[1,"a"],[2,"b"]]}`, `{"$dict":[[2,"b"],[1,"a"]]}`},
		{`{"$dict":[["1","a"],[2,"b"]]}`},
		{`{"$dict":[["a",1],[2,"b"]]}`},
		{`{"$dict":[["a",{"n":1}],["a",1],["b",2]]}`, `{"$dict":[["b",{"n":1}],["b",2],["a",1]]}`},
		{`{"$dict":[["a",{"n":2}],["a",1],["b",2]]}`},
		{`[{"$dict":[["a",{"n":1}],["a",1]]}]`},
		{`[[{"n":1}],{"$dict":[["a",1]]}]`},
		{pack(two, "x", ""), asText, pack(`{"b":{"$bytes":0},"a":{"$bytes":1}}`, "", "x")},
		{pack(two, "", "x")},
		{pack(`{"$set":[{"$bytes":0},{"$bytes":1}]}`, "x", "y"), pack(`{"$set":[{"$bytes":0},{"$bytes":1}]}`, "y", "x")},
		{pack(`{"$array":[0,[2],"|u1"]}`, "xy")},
		{pack(`{"$array":[0,[2],"|u1"]}`, "yx")},
		{pack(`{"$array":[0,[2],"|i1"]}`, "xy")},
		{pack(`{"$secret":0}`, `{"a": 1, "b": 2}`), pack(`{"$secret":0}`, `{"b": 2, "a": 1}`)},
		{pack(`{"$secret":0}`, `"other"`)},
	})
	for _, damaged := range []string{`{"$bytes":0}`, `{"$dict":[1]}`, `{"$array":[]}`, pack(`[{"$bytes":0},{"$bytes":0}]`, "x"), tagged.Magic} {
		if _, ok := OfTagged([]byte(damaged)); ok {
			t.Errorf("%q has a hash", damaged)
		}
	}
}

func TestOfCBOR_isEqualForEqualValues(t *testing.T) {
	t.Parallel()
	checkGroups(t, func(text []byte) (Hash, bool) {
		data, _ := hex.DecodeString(string(text))
		return OfCBOR(data)
	}, [][]string{
		{"a2616101616202", "a2616202616101"},
		{"a2616102616201"},
		{"01", "1801"},
		{"21"},
		{"6131"},
		{"4131"},
		{"f5"},
		{"f93c00"},
		{"820102"},
		{"820201"},
		{"d90102820102", "d90102820201"},
	})
}

func TestHashes_neverChange(t *testing.T) {
	t.Parallel()
	sum, _ := OfTagged([]byte(pack(`{"a":[1.5,null,"x",{"$set":[{"$bytes":0}]},{"$dict":[[1,2]]}],"$exact":1}`, "x")))
	if got, want := fmt.Sprintf("%.8x", sum), "ed2454b28c90026e"; got != want {
		t.Errorf("the hash begins with %s, but histories have %s", got, want)
	}
}

func TestTrimFloats_changesOnlyWholeFloats(t *testing.T) {
	t.Parallel()
	const text, want = `{"1.0":[10.0,-0.0,1.05,"\"2.0",1e+21],"b":3.0}`, `{"1.0":[10,-0,1.05,"\"2.0",1e+21],"b":3}`
	if got := TrimFloats([]byte(text)); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzHashes(f *testing.F) {
	f.Add([]byte(pack(`{"a":{"$dict":[[{"$set":[1.0]},{"$secret":0}]]},"b":{"$array":[1,[1],"|u1"]}}`, `"s"`, "x")))
	f.Add([]byte(`{"$dict":[[],[1],{"$array":["a"]}]}`))
	f.Add([]byte("\xa1\x01\xd9\x01\x02\x82\x01\x02"))
	f.Fuzz(func(t *testing.T, data []byte) {
		OfTagged(data)
		OfCBOR(data)
		trimmed := TrimFloats(data)
		if sum, ok := OfJSON(data); ok {
			if again, _ := OfJSON(trimmed); again != sum {
				t.Errorf("%s differs from %s", trimmed, data)
			}
		}
	})
}
