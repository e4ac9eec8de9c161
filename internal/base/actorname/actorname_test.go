package actorname

import (
	"net/url"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestShown_hasTheWordsOfTheUser(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"kind:chat.Session":               "chat.Session",
		"entity:room:a%2Fb%20c%40%C3%A9":  "entity:room:a/b c@é",
		"entity:a%3Ab%2F:c%3Ad":           "entity:a%3Ab/:c:d",
		"entity:room:%252F":               "entity:room:%252F",
		"entity:room:%1B%5B2J%0A%FF":      "entity:room:%1B[2J%0A%FF",
		"entity:room:%E2%80%AE%E2%A0%80":  "entity:room:%E2%80%AE%E2%A0%80",
		"entity:room:%20a%20%20b%20":      "entity:room:%20a %20b%20",
		"entity:room:%C3%A9%C3%%2Fhash":   "entity:room:é%C3%%2Fhash",
		"entity:room:%C3%A9%C3%A%%2Fhash": "entity:room:é%C3%A%%2Fhash",
		"entity:room:%C3%A9%%%2Fhash":     "entity:room:é%%%2Fhash",
		"entity:room:%2f%41":              "entity:room:%2f%41",
		"entity:room:%F0%9F%98%80":        "entity:room:😀",
	} {
		if got := Shown(name); got != want || Meant(got) != name {
			t.Errorf("Shown(%q) = %q, which means %q; want %q", name, got, Meant(got), want)
		}
	}
	for _, name := range []string{"a%2Fb", "kind:", "entity:a%2Fb", "entity:a:b/%2F"} {
		if got := Shown(name); got != name {
			t.Errorf("Shown(%q) = %q", name, got)
		}
	}
}

func TestInText_changesOnlyNames(t *testing.T) {
	t.Parallel()
	const rest = ` GET /a%2Fb, kind:x, mankind:x@y`
	got := InText(`start "entity:r:a%2Fb": kind:r@n: entity:r:%C3%A9@n/run` + rest)
	if want := `start "entity:r:a/b": r@n: entity:r:é@n/run` + rest; got != want || InText(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzShown(f *testing.F) {
	f.Add("a:b", " c/d  %2F\x1b\xffé ")
	f.Fuzz(func(t *testing.T, kind, key string) {
		escaped := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
		name := "entity:" + escaped(kind) + ":" + escaped(key)
		shown := Shown(name)
		if Meant(shown) != name || len(name) <= identity.MaxName && identity.CheckName(shown) != nil || strings.Contains(shown, "  ") {
			t.Errorf("%q is shown as %q, which means %q", name, shown, Meant(shown))
		}
	})
}
