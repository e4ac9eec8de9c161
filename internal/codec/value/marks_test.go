package value_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

func TestUnmarked_changesOnlyMarkedNumbers(t *testing.T) {
	t.Parallel()
	const n = "9007199254740992"
	for _, text := range []string{ // A caret stands for a mark that must go.
		"", n + "^", "-" + n + "^", `{"a":[` + n + `^,1,-` + n + `^],"b":` + n + `^}`,
		`["\\",` + n + `^,"\",` + n + `E0,\\\"",` + n + `^]`, `"` + n + `E0"`, `["` + n + `E0`,
		"1E0", n[1:] + "E0", "0." + n + "E0", n + ".0E0", n + "E01", n + "e0", n + "E+0", "1e" + n + "E0",
	} {
		marked, want := strings.ReplaceAll(text, "^", "E0"), strings.ReplaceAll(text, "^", "")
		j := value.JSON(marked)
		if got := j.Unmarked(); string(got) != want || string(j) != marked {
			t.Errorf("Unmarked(%s) = %s and leaves %s, want %s", marked, got, j, want)
		}
	}
}

func TestJSON_markedNumbersReachGoAsIntegers(t *testing.T) {
	t.Parallel()
	type event struct {
		NS    int64
		Flops float64
		Extra any
	}
	got, err := arrives[event](t, parse(t, `{"NS":1798365133000000000E0,"Flops":12800000000000000E0,"Extra":-10000000000000000E0}`).Encode())
	if want := (event{1798365133e9, 1.28e16, int64(-1e16)}); !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}
