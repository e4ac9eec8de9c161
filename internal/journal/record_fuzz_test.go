package journal

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/must"
)

func FuzzHideStdin_hidesWhatAPoolWouldRead(f *testing.F) {
	f.Add([]byte(`{"args":["a"],"stdin":"secret","\u0053TDIN":"secret"}`), []byte(`{"no_input":true}`))
	f.Fuzz(func(t *testing.T, args, options []byte) {
		r := RunRecord{Args: args, Options: options}
		r.HideStdin()
		if !json.Valid(args) {
			return // The next test has these.
		}
		var read struct{ Stdin string }
		_ = json.Unmarshal(r.Args, &read)
		if !json.Valid(r.Args) || read.Stdin != "" && read.Stdin != "(not kept)" {
			t.Errorf("%s is kept as %s", args, r.Args)
		}
	})
}

// Nothing checks the JSON in a node's report, or the head of a packed value, from which a summary is made.
func FuzzHideStdin_hidesWhatFollowsDamage(f *testing.F) {
	for _, start := range []string{`"stdin":"a","b":?`, `"a":NaN`, `"a":1}`, `"a":[1`, `"a":"b`} {
		f.Add(start)
	}
	f.Fuzz(func(t *testing.T, start string) {
		for _, name := range []string{"stdin", "ſTDIN", `\u0053\u0074\u0064\u0049\u006E`} {
			text := "{" + start + `,"` + name + `":"secret"?`
			r := RunRecord{Run: Run{Summary: text}, Args: []byte(text)}
			r.HideStdin()
			if strings.Contains(r.Run.Summary+string(r.Args), "secret") && !strings.Contains(start, "secret") {
				t.Errorf("%s is kept as %s and %s", text, r.Args, r.Run.Summary)
			}
		}
	})
}

func FuzzHideStdin_leavesACutSummaryWithoutInput(f *testing.F) {
	f.Add("stdin", uint(17))
	f.Add("a", uint(30))
	f.Fuzz(func(t *testing.T, arg string, size uint) {
		text := `{"args":[` + string(must.Get(json.Marshal(arg))) + `],"a":{"stdin":12345}}`
		want := text[:size%uint(len(text))] + "…"
		r := Run{Summary: want}
		r.HideStdin()
		if r.Summary != want {
			t.Errorf("%s has become %s", want, r.Summary)
		}
	})
}
