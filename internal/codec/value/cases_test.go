package value_test

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/testkit/cases"
)

func TestJSON_sharedCases(t *testing.T) {
	t.Parallel()
	for _, c := range cases.Read(t, "../../../clients/testdata/values.txt") {
		t.Run(c["name"], func(t *testing.T) {
			t.Parallel()
			kind, text, _ := strings.Cut(c["value"], " ")
			reads, writes := cmp.Or(c["reads"], c["json"]), cmp.Or(c["writes"], c["json"])
			if kind == "refused" {
				if got, err := readInList(reads); err == nil {
					t.Errorf("%s is read as %#v, want an error", reads, got)
				}
				return
			}
			v := valueOfCase(t, kind, text)
			if reads != "" {
				got, err := readInList(reads)
				if want := []any{v}; err != nil || !reflect.DeepEqual(got, want) || fmt.Sprint(got) != fmt.Sprint(want) { // Only the text shows -0.
					t.Errorf("%s is read as %#v, %v, want %#v", reads, got, err, want)
				}
			}
			if writes == "" {
				return
			}
			got := writeInList(v)
			if got != writes && (kind != "plain" || !reflect.DeepEqual(valueOfCase(t, kind, got), valueOfCase(t, kind, writes))) {
				t.Errorf("%#v is written as %s, want %s", v, got, writes)
			}
		})
	}
}

// readInList returns what an endpoint gets for a list with that JSON in it.
func readInList(text string) (list any, err error) {
	j, err := value.ParseJSON([]byte("[" + text + "]"))
	if err != nil {
		return nil, err
	}
	err = value.Decode(j.Encode(), &list, true)
	return list, err
}

// writeInList returns the JSON that a caller gets for v as the element of a list, or "refused".
func writeInList(v any) string {
	data, err := value.EncodeJSON([]any{v})
	if err == nil {
		data, err = value.DecodeJSON(data)
	}
	if err != nil {
		return "refused"
	}
	return string(data[1 : len(data)-1])
}

func valueOfCase(t *testing.T, kind, text string) (v any) {
	t.Helper()
	var err error
	switch kind {
	case "integer":
		n, _ := new(big.Int).SetString(text, 10)
		if n.IsUint64() {
			return n.Uint64()
		}
		if n.IsInt64() {
			return n.Int64()
		}
		return n
	case "float":
		v, err = strconv.ParseFloat(text, 64)
	case "bytes":
		v, err = hex.DecodeString(text)
	case "plain":
		err = json.Unmarshal([]byte(text), &v)
	case "keys":
		mixed, numbered := make(map[any]any), make(map[int]any)
		for _, key := range valueOfCase(t, "plain", text).([]any) {
			if n, ok := key.(float64); ok {
				key = int(n)
				numbered[int(n)] = nil
			}
			mixed[key] = nil
		}
		if len(numbered) == len(mixed) {
			return numbered
		}
		return mixed
	default:
		t.Fatalf("unknown kind %q", kind)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}
