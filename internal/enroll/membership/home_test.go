//go:build unix

package membership

import (
	"path/filepath"
	"testing"
)

func TestOwnDir_keepsTheMachinesOfOneHomeApart(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "join")
	for _, step := range [][2]string{{"lab1", ""}, {"lab2", "host-lab2"}, {"../x", "host-..%2Fx"}, {"lab1", ""}, {"lab2", "host-lab2"}} {
		if got, err := ownDir(dir, step[0]); err != nil || got != filepath.Join(dir, step[1]) {
			t.Errorf("%s gets %s, %v", step[0], got, err)
		}
	}
}
