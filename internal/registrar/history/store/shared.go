package store

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/identity"
)

// This file has the rules that a store in a database shares with this one, and what moves entries there.

// Excess returns how many bytes must go if entries use used. A limit may remove removable of these, which include
// routineEnds.
func Excess(limit, used, removable, routineEnds int64) int64 {
	return excess(limit, used, [classes]int64{routine: routineEnds, plain: removable - routineEnds})
}

// Read calls yield for each entry of a backup, or of a copy of a file. Only a nil error says that these were all. The
// errors are those of [Restore]. A copy needs room in the directory for temporary files.
func Read(ctx context.Context, r io.Reader, yield func(*Entry) error) (Backup, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	if isDatabase(in) {
		return readCopy(ctx, in, "", yield)
	}
	return readBackup(in, yield)
}

// ReadDir is [Read] for the file of a stopped store. It does not change that file, and needs room for a copy in dir.
func ReadDir(ctx context.Context, dir string, yield func(*Entry) error) (Backup, error) {
	f, err := os.Open(filepath.Join(dir, FileName))
	if err != nil {
		return Backup{}, err
	}
	defer f.Close()
	return openCopy(f, dir, func(s *Store) (Backup, error) { return s.export(ctx, yield) })
}

// export calls yield for each entry, and for the decisions that are only in the register. Unless this registrar was
// alone, those may not be committed, so their runs are on hold.
func (s *Store) export(ctx context.Context, yield func(*Entry) error) (Backup, error) {
	l, register := s.Log(), s.Register()
	b := Backup{Voters: max(len(l.Voters()), register.Voters), Oldest: s.Status().Oldest}
	if l.IsVoter() || register.Voters > 0 { // Any other file may lack any decision.
		b.File = l.File
	}
	s.file.Load().view(func(t *txn) {
		if t.Tx == nil || b.Voters > 0 {
			return
		}
		others := make(map[string]bool)
		c := t.Bucket(bucketCursors).Cursor()
		for k, _ := c.First(); len(k) >= len(identity.UUID{}); k, _ = c.Next() {
			others[string(k[len(identity.UUID{}):])] = true
		}
		b.Voters = len(others) + 1
	})
	decisions, mustHold := register.Decided()
	err := s.each(ctx, func(e *Entry) error {
		b.Entries++
		if mustHold && e.IsUnbegun() {
			e = e.Held()
		}
		return yield(e)
	})
	for _, e := range decisions {
		if err != nil {
			break
		}
		if e.IsUnbegun() {
			e = e.Held()
		}
		err = yield(e)
	}
	return b, err
}
