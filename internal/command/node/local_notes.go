package node

import (
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/node/runner"
)

// shareNotes chooses a directory for the notes of all nodes, so that they settle the runs of one that dies. The caller
// calls release when they have ended.
func (l *local) shareNotes() (release func()) {
	if l.state != "" {
		l.notes = filepath.Join(l.state, runner.NotesDir)
		return func() {}
	}
	l.notes, _ = runner.TempNotes()             // Without a directory, the nodes keep no notes.
	return func() { _ = os.RemoveAll(l.notes) } // What stays is pruned later.
}

// sharedNotes returns the setting for a node of a local cluster, whose parent has chosen dir for the notes.
func sharedNotes(dir string) runner.Notes {
	if filepath.Base(dir) == runner.NotesDir {
		return runner.Notes{ClusterDir: filepath.Dir(dir)}
	}
	return runner.Notes{TempDir: dir, IsOff: dir == ""}
}
