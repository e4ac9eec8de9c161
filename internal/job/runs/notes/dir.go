package notes

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

const (
	suffix      = ".notes"
	draftSuffix = ".new" // It follows suffix until the file is whole.

	// keepForeign is how long a file is left to the machine that has written it.
	//
	// Limit (failures): Time for which a state directory keeps the notes of another machine or cluster: {} after their
	// last change. The next node that starts there removes them.
	keepForeign = 30 * 24 * time.Hour
)

// A Config says where a node keeps its notes, and for which cluster.
type Config struct {
	Path  string
	Realm string
	// Cluster is what the node knows of its cluster, such as the address. It may change while the cluster stays the
	// same.
	Cluster string
	// IsDefault says that Path is from [DefaultPath]. No room is reserved there, and the last node removes the
	// directory if that is empty.
	IsDefault bool
	// IsTemporary says that the cluster ends with this machine's power. Then nothing waits for a sync.
	IsTemporary bool
}

// A Dir is a directory with the notes of nodes. It is not safe for concurrent use.
type Dir struct {
	cfg     Config
	log     *slog.Logger
	machine provenance.Machine
	seen    map[string]bool // The names of the files that Scan is done with.
	home    string          // The cluster of MoveTo, or "".
	earlier []string        // See MoveTo.

	// Tests let these fail.
	write   func(*os.File, []byte) (int, error)
	sync    func(*os.File) error
	syncDir func(path string) error
}

// In returns the directory of cfg. It need not exist yet.
func In(cfg Config, log *slog.Logger) *Dir {
	d := &Dir{
		cfg: cfg, log: log, machine: provenance.ThisMachine(), seen: make(map[string]bool),
		write: (*os.File).Write, sync: (*os.File).Sync, syncDir: statedir.Sync,
	}
	// A temporary cluster does not outlast a power cut, so syncs would only cost time.
	if cfg.IsTemporary {
		d.sync = func(*os.File) error { return nil }
		d.syncDir = func(string) error { return nil }
	}
	return d
}

// Left is what another instance has left. Its ends are true, whatever its Fate is.
type Left struct {
	Author
	Fate provenance.Fate
	// MayBeOfOtherCluster says that the instance had another Realm or Cluster in its [Config].
	MayBeOfOtherCluster bool
	// IsComplete says that the instance has begun no run whose end the store lacks, except those of Ends and Begun
	// (N4).
	IsComplete bool
	Ends       []journal.RunRecord
	Requeues   map[identity.UUID]*queue.Requeue     // For those of Ends that are snoozes.
	Results    []*queue.Content                     // Those of [File.LeaveResults].
	Begun      map[identity.UUID]*journal.RunRecord // The runs without an end. A record is nil unless the store may lack its run.

	realm, cluster string // Those of its Config.
	isOfEarlier    bool   // Its cluster is one that the machine has left, and may still need the file.
	path           string
	changed        time.Time
}

// Scan returns the files in d in which other node processes recorded the starts and ends of their runs, and which they
// no longer lock. It returns each file once, and logs those that it cannot read. Other nodes may get the same files.
func (d *Dir) Scan() (found []*Left) {
	// The writer of this node's own file logs it if the directory is unusable.
	entries, _ := os.ReadDir(d.cfg.Path)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), suffix) || !e.Type().IsRegular() || d.seen[e.Name()] {
			continue
		}
		path := filepath.Join(d.cfg.Path, e.Name())
		left, err := d.read(path)
		// The author is alive, or the file was just removed. A later scan looks again.
		if errors.Is(err, statedir.ErrInUse) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		d.seen[e.Name()] = true
		if err != nil {
			// Log: The node leaves this file alone, so the runs in it end only by their timeout or lease. If their node is
			// dead, use `tandem evict --dead`.
			d.log.Warn("notes of an earlier node cannot be used", slog.String("file", path), slog.Any("error", err))
			continue
		}
		found = append(found, left)
	}
	return found
}

// read reads the file in which another node process, its author, recorded the starts and ends of its runs. It also
// works out whether the author has stopped or crashed. The error is [statedir.ErrInUse] while the author holds the
// file's lock. If locking fails for another reason, the file is still read, but cannot prove a crash.
func (d *Dir) read(path string) (*Left, error) {
	disk, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer disk.Close()
	lockErr := statedir.ShareFile(disk)
	if errors.Is(lockErr, statedir.ErrInUse) {
		return nil, lockErr
	}
	// A live author also unlocks its file when it replaces it. statCurrent returns ErrInUse in that case.
	info, err := statCurrent(disk)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(disk)
	if err != nil {
		return nil, err
	}
	c, err := decode(data)
	if err != nil {
		return nil, err
	}
	// The provenance identifies the machine, the boot and the file. Comparing it with the one that the author recorded
	// tells a crash from a reboot or a copied file.
	left := c.leftAt(d.provenanceOf(disk, lockErr == nil))
	left.path, left.changed = path, info.ModTime()
	left.realm, left.cluster = c.Realm, c.Cluster
	d.Place(left)
	d.warn(left, c.isDamaged)
	return left, nil
}

// MoveTo replaces the Cluster of d's [Config], before [Dir.Create]. That cluster may have been restored from one of
// earlier, so it gets their notes. But it may be only a trial, so those notes stay.
func (d *Dir) MoveTo(cluster string, earlier []string) {
	d.cfg.Cluster = cluster
	d.home, d.earlier = cluster, earlier
}

// Place decides whether left is of d's cluster. It must be called again after [Dir.MoveTo].
func (d *Dir) Place(left *Left) {
	left.isOfEarlier = slices.Contains(d.earlier, left.cluster)
	left.MayBeOfOtherCluster = left.realm != d.cfg.Realm || left.cluster != d.cfg.Cluster && !left.isOfEarlier
}

// statCurrent returns the FileInfo of disk, or [statedir.ErrInUse] if another file took its name since it was opened. A
// live author unlocks its old file when it replaces it, which must not be mistaken for a crash.
func statCurrent(disk *os.File) (fs.FileInfo, error) {
	opened, err := disk.Stat()
	if err != nil {
		return nil, err
	}
	named, err := os.Stat(disk.Name())
	if err == nil && !os.SameFile(opened, named) {
		err = statedir.ErrInUse
	}
	return opened, err
}

// leftAt sorts the runs that an earlier node, the author, recorded in its file into ended and unfinished ones. It
// judges how the author ended by comparing the machine, boot and file that it recorded with the present ones, here. The
// records count as complete only if they are undamaged, and the author crashed within this boot or stopped in order. A
// reboot may have lost writes.
func (c *content) leftAt(here provenance.Provenance) *Left {
	left := &Left{Author: c.Author, Fate: provenance.FateOf(c.Provenance, here), Begun: make(map[identity.UUID]*journal.RunRecord)}
	left.Requeues = make(map[identity.UUID]*queue.Requeue)
	left.Results = c.Results
	if c.hasStopped {
		left.Fate = provenance.Exited
	}
	left.IsComplete = !c.isDamaged && (left.Fate == provenance.Crashed || left.Fate == provenance.Exited)
	for id, n := range c.runs {
		if n.Kind == ended {
			left.Ends = append(left.Ends, *n.Record)
		} else {
			left.Begun[id] = n.Record
		}
		if n.Requeue != nil {
			left.Requeues[id] = n.Requeue
		}
	}
	return left
}

// warn logs if left, the file in which an earlier node recorded the starts and ends of its runs, is damaged or comes
// from elsewhere. The file then cannot show what became of all these runs.
func (d *Dir) warn(left *Left, isDamaged bool) {
	if isDamaged {
		// Log: A power cut, a full disk or damage has cost some notes. Runs whose ends were among them become `lost`.
		d.log.Warn("notes of an earlier node are incomplete", slog.String("file", left.path))
	}
	// Nobody can tell whether that node has ended if the file is not provably the original on the same machine.
	if left.Fate == provenance.Unknown {
		// Log: The state directory is a copy, or is shared with another machine. The node delivers the ends in the file, but
		// does not say that `node` has ended.
		d.log.Warn("notes are from another machine or directory", slog.String("file", left.path), slog.String("node", left.Node.String()))
	}
}

// Age returns how long ago the file was last changed.
func (l *Left) Age() time.Duration { return time.Since(l.changed) }

// Discard removes the file in which an earlier node recorded the starts and ends of its runs. It is called once the
// store has all that the file shows. A file that may belong to another machine or cluster stays for 30 days after its
// last change, because it may still be needed there.
func (l *Left) Discard() error {
	// The fate of that node is Unknown if the file may be a copy, or from another machine.
	isForeign := l.Fate == provenance.Unknown || l.MayBeOfOtherCluster || l.isOfEarlier
	if isForeign && l.Age() < keepForeign {
		return nil
	}
	return remove(l.path)
}

// remove removes the file at path, and the temporary file of an interrupted rewrite, if they exist.
func remove(path string) error {
	for _, name := range []string{path + draftSuffix, path} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// provenanceOf returns the provenance of an open file of d.
func (d *Dir) provenanceOf(disk *os.File, hasLocks bool) provenance.Provenance {
	p := provenance.Locate(disk, d.cfg.Path)
	p.Machine, p.HasLocks = d.machine, hasLocks
	return p
}
