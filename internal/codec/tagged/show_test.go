package tagged

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// packed returns a value with one part, as a run keeps it.
func packed(value, part string) string {
	head := fmt.Sprintf("[%s,[%d]]", value, len(part))
	data := append(binary.BigEndian.AppendUint32([]byte(Magic), uint32(len(head))), head...)
	for len(data)%alignment != 0 {
		data = append(data, 0)
	}
	text, _ := json.Marshal(append(data, part...))
	return string(text)
}

func TestArgumentsShowNoTags(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{`{"$exact":1}`, `{}`},
		{`{"a":{"$set":[1]}}`, `{"a":{"$set":[1]}}`},
		{`{"b":{"$set":[{"$tuple":[1,"\"$],"]}]},"a":{"$set":1,"c":2},"$exact":1}`, `{"b":[[1,"\"$],"]],"a":{"$set":1,"c":2}}`},
		{`{"a":{"$is:Cat":{"n":0,"$fields.note":{"unset":["n"]}}},"$exact":1}`, `{"a":{"n":0}}`},
		{`{"a":{"$dict":[["n",{"unset":["n"]}],["n",0]]},"$exact":1}`, `{"a":{"n":0}}`},
		{`{"a":{"$dict":[[{"$tuple":[1]},{"$timedelta":[0,1,500000]}]]},"$exact":1}`, `{"a":{"[1]":"1.5s"}}`},
		{`{"a":{"$time":["12:00:00",0,"UTC"]},"$exact":1}`, `{"a":"12:00:00 UTC"}`},
		{packed(`{"a":{"$is:SecretStr":{"$secret":0}},"$exact":1}`, `"hunter2"`), `{"a":"(secret)"}`},
		{packed(`{"a":{"$is:polars.DataFrame":{"arrow":{"$bytes":0}}},"$exact":1}`, "x"), `{"a":"(polars.DataFrame)"}`},
	} {
		for _, show := range []func([]byte) []byte{func(text []byte) []byte { return ShowArguments("", text) }, func(text []byte) []byte { return Summary("", text) }} {
			if got := show([]byte(c[0])); string(got) != c[1] {
				t.Errorf("%s shows as %s, want %s", c[0], got, c[1])
			}
		}
		for end := range len(c[0]) { // Damage must cause no panic.
			Show([]byte(c[0][:end]))
			Summary("", []byte(c[0][:end]))
		}
	}
}

func TestSummaryOfLongArguments(t *testing.T) {
	t.Parallel()
	long := `{"a":{"$tuple":["` + strings.Repeat("x", 2*summaryInput) + `"]},"$exact":1}`
	for _, text := range []string{long, packed(long, ""), packed(long, "")[:200] + "…"} {
		if got := string(Summary("", []byte(text))); !strings.HasPrefix(got, `{"a":["xxx`) {
			t.Errorf("the summary begins with %.40s", got)
		}
	}
}

func TestViewChangesOnlyItsFormat(t *testing.T) {
	t.Parallel()
	text := packed(`[{"$bytes":0},{"$bytes":0}]`, "PNG")
	for usesFormat, want := range map[bool]string{true: `["UE5H","(bytes)"]`, false: text} {
		if got := NewView(func() bool { return usesFormat })([]byte(text)); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTraceShowsNoData(t *testing.T) {
	t.Parallel()
	if got := ShowTrace("KeyError\n\nThe exception as data: {\"args\":{\"$tuple\":[]}}"); got != "KeyError\n" {
		t.Errorf("got %q", got)
	}
}
