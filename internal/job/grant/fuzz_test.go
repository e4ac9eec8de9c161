package grant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func FuzzOrigin_survivesItsText(f *testing.F) {
	f.Add(Origin{Ref: keys.Ref{Prefix: [8]byte{1}, Expires: 1e9}, IsListed: true}.text())
	f.Add(Origin{Ref: keys.Ref{NeedsLabel: true}, Gateway: identity.UUID{15: 1}}.text())
	f.Add("AAAA")
	f.Fuzz(func(t *testing.T, text string) {
		want, ok := parseOrigin(text)
		if !ok {
			return
		}
		if want.IsListed {
			want.Gateway = identity.UUID{}
		}
		if got, ok := parseOrigin(want.text()); !ok || got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func FuzzQuestion_makesNoUnknownTokenValid(f *testing.F) {
	dir := f.TempDir()
	if err := os.WriteFile(filepath.Join(dir, keys.Tokens), []byte("call "+strings.Repeat("secret", 8)+"\n"), 0o600); err != nil {
		f.Fatal(err)
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(queue.Marshal(question{Prefix: [8]byte{1}, NeedsLabel: true}))
	f.Add([]byte{0x7f})
	f.Fuzz(func(t *testing.T, data []byte) {
		if parseStanding(answer(tokens, data), nil) == keys.Valid {
			t.Error("the token is valid")
		}
		if got := parseStanding(data, nil); got > keys.Missing {
			t.Errorf("got the unknown standing %d", got)
		}
	})
}
