package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/address"
	keydir "github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
)

// notesDir is where a state directory has the notes of runs.
const notesDir = "runs"

// notesVar names the volume that the chart makes for the notes of a node without a state directory.
const notesVar = "TANDEM_NOTES_VOLUME"

// takeOverNotes opens the notes in which earlier nodes of this machine have recorded their runs. It kills the processes
// that dead ones have left, and sets r.successor, which later settles their runs.
func (r *runner) takeOverNotes(ctx context.Context, log *slog.Logger) {
	cfg, err := r.notesConfig()
	if err != nil {
		// Log: The node has neither `--state-dir` nor a home that it can write to. After a crash, its runs end only by their
		// timeout or lease.
		log.Info("runs are not noted", slog.Any("error", err))
	} else if cfg.Path != "" {
		r.successor = succession.Begin(ctx, cfg, log)
	}
}

// notesConfig says where the node keeps its notes. The path is empty if it needs none.
func (r *runner) notesConfig() (cfg notes.Config, err error) {
	cfg = notes.Config{Realm: r.realm, Cluster: r.describeCluster()}
	volume := os.Getenv(notesVar)
	switch state := cmp.Or(r.hosting.SharedDir, r.state); {
	case state != "":
		cfg.Path = filepath.Join(state, notesDir)
	case r.child:
		cfg.Path = r.sharedDir
		cfg.IsDefault = filepath.Base(r.sharedDir) != notesDir
		cfg.IsTemporary = cfg.IsDefault
	case volume != "" && !r.hosting.isSupervised:
		protectVolume(volume)
		cfg.Path = filepath.Join(volume, notesDir)
	case !r.hosting.isSupervised: // Such a node ends only with its whole cluster.
		host, _ := os.Hostname() // Without it, the notes themselves tell machines apart.
		name := r.name
		if name == r.hosting.GeneratedName {
			name = ""
		}
		cfg.Path, err = defaultNotes(host, cfg.Cluster, r.realm, name)
		cfg.IsDefault = true
	}
	return cfg, err
}

// protectVolume closes an emptyDir to other users. It lacks the sticky bit, so their jobs could replace the notes.
func protectVolume(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeSticky == 0 {
		_ = statedir.MakePrivate(path) // Only root may, but only root has such jobs.
	}
}

// describeCluster returns what tells the cluster of the node from others. It is empty if the directory itself belongs to
// one cluster, because it has the store or the membership.
func (r *runner) describeCluster() string {
	if r.child || r.hosting.StateDir != "" || r.hosting.SharedDir != "" {
		return ""
	}
	urls := strings.Split(address.Strip(r.join), ",")
	slices.Sort(urls)
	return strings.Join(urls, ",") + " " + keydir.ID(r.keys)
}

// defaultNotes returns the directory for the notes of the nodes with this key. It does not create a missing home.
func defaultNotes(key ...string) (string, error) {
	base := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home, _ := os.UserHomeDir() // Without one, the path is not absolute.
		if _, err := os.Stat(home); err != nil || !filepath.IsAbs(home) {
			return "", fmt.Errorf("no home directory at %q", home)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return notes.DefaultPath(filepath.Join(base, "tandem", "nodes"), key...)
}

// shareNotes chooses a directory for the notes of all nodes, so that they settle the runs of one that dies. The caller
// calls release when they have ended.
func (l *local) shareNotes() (release func()) {
	if l.state != "" {
		l.notes = filepath.Join(l.state, notesDir)
		return func() {}
	}
	l.notes, _ = defaultNotes(rand.Text())      // Without a directory, the nodes keep no notes.
	return func() { _ = os.RemoveAll(l.notes) } // What stays is pruned later.
}
