// Package defaultdir finds the directory of a registrar that was given no storage.
//
// All such directories of a user lie below one root. Each has a label that describes its registrar, which locks the
// directory while it runs.
package defaultdir

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// StateFile is the file in a state directory whose lock shows that a registrar runs there.
const StateFile = "registrar"

const (
	labelFile = "label.json"
	// lockTimeout is how long a stopping registrar may hold its directory after it has closed its gossip port.
	lockTimeout = 3 * time.Second
	// keepRecent is how many directories stay in any case.
	keepRecent = 16
)

// An Owner has the settings that must be equal for a registrar to get an earlier directory.
type Owner struct {
	Host        string `json:"host"`
	Name        string `json:"name"`
	Realm       string `json:"realm"`
	Keys        string `json:"keys,omitempty"`        // A path.
	KeysID      string `json:"keys_id,omitempty"`     // Tells new keys at that path from rotated ones.
	Credentials string `json:"credentials,omitempty"` // A path.
}

// A Label describes a registrar.
type Label struct {
	Owner
	// Address tells the clusters of one owner apart. It is the same at each start.
	Address string `json:"address"`
	// NATS is where nodes connect now. If that is a free port, a later start may name it as its Address.
	NATS string `json:"nats"`
	// Gossip tells registrars with one Address apart, unless it has changed.
	Gossip string `json:"gossip"`
}

// A dir is a directory below the root.
type dir struct {
	path     string
	label    Label
	lastUsed time.Time
}

// Claim returns the state directory below root that the registrar described by label has used before, or a new one. No
// other registrar gets the directory until lock is closed. Claim may wait for seconds if the registrar's predecessor is
// still stopping. Before it makes a new directory, it removes abandoned ones.
func Claim(root string, label Label) (path string, lock io.Closer, err error) {
	if err := statedir.MakePrivate(root); err != nil {
		return "", nil, err
	}
	all, err := list(root)
	if err != nil {
		return "", nil, err
	}
	for _, d := range candidates(all, label) {
		var timeout time.Duration
		// Wait only if the directory's last user had the same address for the membership protocol (Gossip). The caller
		// has that port now, so the holder of the lock is stopping.
		if d.label.Gossip == label.Gossip {
			timeout = lockTimeout
		}
		// If another registrar holds this directory, try the next. Success and any other error are final.
		if lock, err := lockAndLabel(d.path, label, timeout); !errors.Is(err, statedir.ErrInUse) {
			return d.path, lock, err
		}
	}
	prune(all, label.Host)
	if path, err = os.MkdirTemp(root, ""); err != nil {
		return "", nil, err
	}
	if lock, err = lockAndLabel(path, label, 0); err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(path))
	}
	return path, lock, nil
}

// list returns the directories below root that have a valid label, the file that says which registrar used them. It
// sorts the most recently used first. A directory was last used when its label or its history file was last written.
func list(root string) (all []dir, err error) {
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		d := dir{path: filepath.Join(root, e.Name())}
		text, err := os.ReadFile(filepath.Join(d.path, labelFile))
		if err != nil || json.Unmarshal(text, &d.label) != nil {
			continue
		}
		for _, name := range []string{labelFile, store.FileName} {
			if info, err := os.Stat(filepath.Join(d.path, name)); err == nil && info.ModTime().After(d.lastUsed) {
				d.lastUsed = info.ModTime()
			}
		}
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b dir) int { return b.lastUsed.Compare(a.lastUsed) })
	return all, err
}

// candidates returns the directories that the registrar with label may reuse: those with the same owner and cluster
// address. Directories with the same gossip address come first, because that address tells the registrars of one
// cluster apart.
func candidates(all []dir, label Label) []dir {
	var same, others []dir
	for _, d := range all {
		// An earlier start may have picked a free NATS port, which this start names explicitly as its address.
		isSameCluster := d.label.Address == label.Address || d.label.NATS == label.Address
		if d.label.Owner != label.Owner || !isSameCluster {
			continue
		}
		if d.label.Gossip == label.Gossip {
			same = append(same, d)
		} else {
			others = append(others, d)
		}
	}
	return append(same, others...)
}

// lockAndLabel locks the directory at path, waiting up to timeout, and writes label into it. Closing the result unlocks
// the directory.
func lockAndLabel(path string, label Label, timeout time.Duration) (io.Closer, error) {
	lock, err := lockDir(path, timeout)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(path, labelFile)
	text, _ := json.Marshal(label) // It has only strings.
	if err := statedir.Replace(file, text, 0o600); err != nil {
		// A failed write, as on a full disk, is tolerated if the directory still has its earlier label.
		if _, missing := os.Stat(file); missing != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
	return lock, nil
}

// lockDir takes the lock that shows that a registrar uses the directory at path. It waits up to timeout for another
// holder to release the lock.
func lockDir(path string, timeout time.Duration) (io.Closer, error) {
	d, err := statedir.Open(path)
	if err != nil {
		return nil, err
	}
	return d.File(StateFile).AwaitLock(timeout)
}

// prune removes the unlocked directories that are old or have no waiting runs, except for the keepRecent latest. Those
// of other hosts must be old, because a shared file system may lack locks. all must be sorted with the most recently
// used first.
func prune(all []dir, host string) {
	for _, d := range all[min(len(all), keepRecent):] {
		// DefaultAge is how long a history keeps its runs by default.
		isOld := time.Since(d.lastUsed) > store.DefaultAge
		if !isOld && d.label.Host != host {
			continue
		}
		// Do not wait for the lock: a registrar that holds it still uses the directory.
		lock, err := lockDir(d.path, 0)
		if err != nil {
			continue
		}
		if isOld || !d.hasWaitingRuns() {
			_ = os.RemoveAll(d.path) // Leftovers must not keep a registrar from starting.
		}
		_ = lock.Close() // Nothing was written.
	}
}

// hasWaitingRuns reports whether the history in d may have a run that has not begun. It restores the time of the file,
// so that this look does not count as a use.
func (d dir) hasWaitingRuns() bool {
	has := store.DirHasUnbegun(d.path)
	_ = os.Chtimes(filepath.Join(d.path, store.FileName), d.lastUsed, d.lastUsed) // If this fails, d only stays longer.
	return has
}
