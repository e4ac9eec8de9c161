package notes

import (
	"log/slog"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// positionName is the file with the latest position of the store at which a node of the directory has got runs. Unlike
// the notes of an instance, it stays after an orderly stop.
const positionName = "position"

// LoadPosition returns what a node of this directory has saved last for its cluster, or zero.
func (f *File) LoadPosition() queue.Positions {
	var p queue.Positions
	if f == nil {
		return p
	}
	data, err := f.dir.positionFile().Load()
	if data != nil {
		err = queue.Unmarshal(data, &p)
	}
	if err != nil {
		// Log: Until its next queued run, this node cannot show that the store has [gone back](history.md#snapshots).
		f.dir.log.Warn("position of the store cannot be read", slog.Any("error", err))
		p = queue.Positions{}
	}
	return p.At(f.dir.home, f.dir.earlier)
}

// SavePosition keeps p for the next node of this directory, and waits for the disk.
func (f *File) SavePosition(p queue.Positions) error {
	if f == nil || f.dir.cfg.IsTemporary {
		return nil
	}
	return f.dir.positionFile().Save(queue.Marshal(p))
}

func (d *Dir) positionFile() *statedir.File {
	return statedir.FileAt(filepath.Join(d.cfg.Path, positionName))
}
