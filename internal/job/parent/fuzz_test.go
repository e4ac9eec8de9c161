package parent

import (
	"net/url"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// The text is that of the header X-Tandem-Parent.
func FuzzParse_yieldsAJobThatSurvivesItsText(f *testing.F) {
	for _, node := range []string{"node-1", "a%40b%20c", "%", ""} {
		f.Add(identity.UUID{15: 1}.String() + "@" + node)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := Parse(text)
		if err != nil {
			return
		}
		if got, err := Parse(want.ID.String() + "@" + url.PathEscape(want.Node)); err != nil || got != want || got.Node == "" {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	})
}
