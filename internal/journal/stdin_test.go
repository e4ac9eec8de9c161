package journal

import (
	"strings"
	"testing"
)

func TestWithoutStdin_keepsTheRest(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"args":["a"],"stdin":"secret"}`:             `{"args":["a"],"stdin":"(not kept)"}`,
		` { "stdin" : "secret" , "args": [1e400] } `:  `{"stdin":"(not kept)","args": [1e400]}`,
		`{"STDIN":"secret","\u0073tdin":["secret"]}`:  `{"stdin":"(not kept)","stdin":"(not kept)"}`,
		`{"args":["a"],"stdin":"a secret that is cu…`: `{"args":["a"],"stdin":"(not kept)"}`,
		`{"stdin":"secret","args":["that is cu…`:      `{"stdin":"(not kept)","args":["that is cu…`,
		`{"st\u0064in":"secret"}`:                     `{"stdin":"(not kept)"}`,
		`{"ſTDIN":"secret"}`:                          `{"stdin":"(not kept)"}`,
		`{"stdin":"secret","ar`:                       `{"stdin":"(not kept)","ar`,
		// These stay as they are.
		`{"args":["stdin"], "stdin": ""}`: "", `{"a":{"stdin":1}}`: "", `"stdin"`: "", `{not JSON`: "", ``: "",
	} {
		got, had := withoutStdin([]byte(text))
		if had != (want != "") || had && string(got) != want || !had && string(got) != text {
			t.Errorf("withoutStdin(%s) = %s, %t; want %s", text, got, had, want)
		}
	}
}

func TestCheck_removesStandardInput(t *testing.T) {
	t.Parallel()
	const arg = `{"args":["shop"],"stdin":"secret"}`
	r := RunRecord{Run: Run{State: RunOK, Summary: arg}, Args: []byte(arg), Options: []byte(`{"no_input":true,"kill":true}`)}
	if err := r.Check(Run{}.Node); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(r.Run.Summary+string(r.Args), "secret") || string(r.Options) != `{"had_input":true,"kill":true}` {
		t.Errorf("the record has %s, %s and %s", r.Run.Summary, r.Args, r.Options)
	}
}
