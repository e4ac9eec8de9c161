package runner

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// NotesDir is where a state directory has the notes of runs.
const NotesDir = "runs"

// notesVar names the volume that the chart makes for the notes of a node without a state directory.
const notesVar = "TANDEM_NOTES_VOLUME"

// Notes says where a node records its runs. If it is zero, they go to the node's StateDir, else to the volume of its pod,
// else below ~/.local/state/tandem/nodes.
type Notes struct {
	// IsOff is for a node that ends only with its whole cluster, so that nobody would read its notes.
	IsOff bool
	// ClusterDir is a state directory that belongs to one cluster. Several nodes may share it.
	ClusterDir string
	// Root has a directory for each Key. They are for a node whose name and state directory do not last.
	Root, Key string
	// TempDir is shared by the nodes of a cluster that stores nothing.
	TempDir string
	// IgnoresName is for a node whose name differs at each start. It would otherwise not find its earlier notes.
	IgnoresName bool
}

// takeOverNotes opens the notes in which earlier nodes of this machine have recorded their runs. It kills the processes
// that dead ones have left, and sets n.successor, which later settles their runs.
func (n *Node) takeOverNotes(ctx context.Context) {
	cfg, err := n.cfg.notesConfig()
	if err != nil {
		// Log: The node has neither `--state-dir` nor a home that it can write to. After a crash, its runs end only by their
		// timeout or lease.
		n.log.Info("runs are not noted", slog.Any("error", err))
	} else if cfg.Path != "" {
		n.notesDir = cfg.Path
		n.successor = succession.Begin(ctx, cfg, n.log)
	}
}

// keepsEnds reports whether the stop of n loses no end that the store lacks. Its notes then outlast it, or nothing outlasts its
// cluster anyway.
func (n *Node) keepsEnds() bool {
	switch where := n.cfg.Notes; {
	case where.IsOff, where.TempDir != "":
		return true
	case n.successor == nil, where.Root != "":
		return false
	case where.ClusterDir != "", n.cfg.StateDir != "":
		return true
	}
	return usertext.Env(notesVar) == "" // The volume goes with its pod.
}

// notesConfig says where the node keeps its notes. The path is empty if it needs none.
func (c *Config) notesConfig() (cfg notes.Config, err error) {
	cfg = notes.Config{Realm: c.Realm}
	switch {
	case c.Notes.IsOff:
		return cfg, nil
	case c.Notes.ClusterDir != "":
		cfg.Path = filepath.Join(c.Notes.ClusterDir, NotesDir)
		return cfg, nil
	case c.Notes.Root != "":
		cfg.Path, err = notes.DefaultPath(c.Notes.Root, c.Notes.Key)
		cfg.Cluster = c.Name // The node does not know its cluster yet, so all other notes may be of another.
		cfg.IsDefault = true
		return cfg, err
	case c.Notes.TempDir != "":
		cfg.Path = c.Notes.TempDir
		cfg.IsDefault = true
		cfg.IsTemporary = true
		return cfg, nil
	}
	cfg.Cluster = c.describeCluster() // Nodes of other clusters may have used the remaining directories.
	switch volume := usertext.Env(notesVar); {
	case c.StateDir != "":
		cfg.Path = filepath.Join(c.StateDir, NotesDir)
	case volume != "":
		protectVolume(volume)
		cfg.Path = filepath.Join(volume, NotesDir)
	default:
		host, _ := os.Hostname() // Without it, the notes themselves tell machines apart.
		name := c.Name
		if c.Notes.IgnoresName {
			name = ""
		}
		cfg.Path, err = defaultNotes(host, cfg.Cluster, c.Realm, name)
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

// describeCluster returns a text that tells the cluster of the node from others.
func (c *Config) describeCluster() string {
	url := c.URL
	if c.Program != nil {
		url = c.Program.Join
	}
	urls := strings.Split(address.Strip(url), ",")
	slices.Sort(urls)
	return strings.Join(urls, ",") + " " + keys.ID(c.Keys)
}

// TempNotes returns a new directory for [Notes].TempDir. The caller removes it when its nodes have ended.
func TempNotes() (string, error) { return defaultNotes(rand.Text()) }

// defaultNotes returns the directory for the notes of the nodes with this key.
func defaultNotes(key ...string) (string, error) {
	root, err := DefaultNotesRoot()
	if err != nil {
		return "", err
	}
	return notes.DefaultPath(root, key...)
}

// DefaultNotesRoot returns the directory below which nodes without a state directory keep their notes. It fails if the
// home is missing, so that nothing creates it.
func DefaultNotesRoot() (string, error) {
	base := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home, _ := os.UserHomeDir() // Without one, the path is not absolute.
		if _, err := os.Stat(home); err != nil || !filepath.IsAbs(home) {
			return "", fmt.Errorf("no home directory at %q", home)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(base, "tandem", "nodes"), nil
}
