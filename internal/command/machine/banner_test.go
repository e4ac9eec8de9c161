package machine

import (
	"io"
	"os"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/enroll"
)

func TestWelcome_leavesNoTokenThatNobodyHas(t *testing.T) {
	for config, isSaved := range map[string]bool{t.TempDir(): true, must.Get(os.Executable()): false} {
		t.Setenv("XDG_CONFIG_HOME", config)
		state := must.Get(enroll.Create(t.TempDir(), nil))
		s := &serverFlags{state: new(stateFlag)}
		if err := s.welcome(io.Discard, enroll.Server{Name: "a", Host: "a.example", API: enroll.DefaultPort}, state, false); err != nil {
			t.Fatal(err)
		}
		if tokens := must.Get(state.Ledger()).Tokens; len(tokens) != 1 || tokens[0].IsRevoked == isSaved {
			t.Errorf("with the login saved: %t, the tokens are %+v", isSaved, tokens)
		}
	}
}
