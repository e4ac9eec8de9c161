package node

import "testing"

func TestNotes_ofALocalClusterAreTemporaryWithoutAStateDirectory(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for state, want := range map[string]bool{"": true, t.TempDir(): false} {
		l := &local{state: state}
		release := l.shareNotes()
		if got := sharedNotes(l.notes); got.IsOff || (got.TempDir != "") != want {
			t.Errorf("with the state directory %q: got %+v", state, got)
		}
		release()
	}
}
