package dashboard

import (
	"strings"
	"testing"
)

func FuzzPositions_surviveTheirText(f *testing.F) {
	f.Add("12.e282.c3")
	f.Add(cursor{1, 2, 3, 4, 5}.String())
	f.Fuzz(func(t *testing.T, text string) {
		if c := parseCursor(text); parseCursor(c.String()) != c {
			t.Errorf("the cursor %v has changed", c)
		}
		want, err := parsePosition(text)
		if err != nil {
			return
		}
		sent, _ := want.MarshalJSON()
		if got, err := parsePosition(strings.Trim(string(sent), `"`)); err != nil || got != want {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	})
}
