package store

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// unlimited returns the configuration of a store in dir that removes nothing. The limits apply when a registrar opens it.
func unlimited(dir string) Config {
	return Config{Dir: dir, Age: 100 * 365 * 24 * time.Hour, Size: 1 << 50}
}

// Restore makes a new file in the empty directory dir. r is a backup, or a copy of the file of a stopped store. If it is
// neither, or is not whole, the error is a [*BadBackupError]. After any error, dir holds nothing of use.
//
// The file is in no group, so a group imports what it lacks of it. It claims to reach back only
// to its own start, because it lacks what happened after the backup. Its open runs are marked as [Entry.Restored].
func Restore(ctx context.Context, r io.Reader, dir string) (b Backup, err error) {
	s := Open(unlimited(dir))
	defer func() { err = cmp.Or(err, s.Close()) }()
	var batch []*Entry
	size := 0
	add := func(e *Entry) (err error) {
		if e.Record != nil && !e.Record.Run.IsOver() {
			marked := *e
			marked.Restored, e = true, &marked
		}
		if batch, size = append(batch, e), size+e.Size(); len(batch) == maxWrites || size > maxBytes {
			err = s.Write(ctx, batch)
			batch, size = nil, 0
		}
		return err
	}
	if in := bufio.NewReaderSize(r, 64<<10); isDatabase(in) {
		b, err = readCopy(ctx, in, dir, add)
	} else {
		b, err = readBackup(in, add)
	}
	if err == nil {
		err = s.await(ctx, batch, func(t *txn) error { t.state.IsRestored = true; return nil })
	}
	return b, err
}

// Check is [Restore] without its result. Only a copy of a file needs room, in the directory for temporary files.
func Check(ctx context.Context, r io.Reader) (Backup, error) {
	return Read(ctx, r, func(*Entry) error { return context.Cause(ctx) })
}

// DirHasUnbegun is [Store.HasUnbegun] for the directory of a stopped store.
func DirHasUnbegun(dir string) bool { return dirHas(dir, (*Store).HasUnbegun) }

// DirHasRuns reports whether the directory of a stopped store may have a run in any state.
func DirHasRuns(dir string) bool {
	return dirHas(dir, func(s *Store) bool {
		found, _ := s.Runs(journal.RunQuery{Limit: 1}, func(*Entry) bool { return true })
		return len(found) > 0
	})
}

func dirHas(dir string, finds func(*Store) bool) bool {
	if !mayHaveData(filepath.Join(dir, FileName)) {
		return false
	}
	s := Open(unlimited(dir))
	status := s.Status()
	has := !status.Lasts || status.IsSalvaging || finds(s)
	return s.Close() != nil || has
}

// HoldDir puts the queued runs in the directory of a stopped store on hold. The file leaves its group.
func HoldDir(ctx context.Context, dir string) (err error) {
	s := Open(unlimited(dir))
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.Leave(ctx); err != nil {
		return err
	}
	return s.Queued(func(ids []identity.UUID) error {
		_, err := s.Hold(ctx, ids)
		return err
	})
}

// isDatabase reports whether r begins like a file of bbolt.
func isDatabase(r *bufio.Reader) bool {
	const at, magic = 16, 0xED0CDAED
	start, err := r.Peek(at + 4)
	return err == nil && binary.NativeEndian.Uint32(start[at:]) == magic
}

// readCopy calls yield for each entry of the file that r has. It works on a copy in a new directory below parent.
func readCopy(ctx context.Context, r io.Reader, parent string, yield func(*Entry) error) (Backup, error) {
	b, err := openCopy(r, parent, func(s *Store) (b Backup, err error) {
		err = s.each(ctx, func(e *Entry) error { b.Entries++; return yield(e) })
		return b, err
	})
	if err == nil && b.Entries == 0 {
		err = badBackup("it has no records")
	}
	return b, err
}

// openCopy calls read with a store that has a copy of the file in r, in a new directory below parent.
func openCopy(r io.Reader, parent string, read func(*Store) (Backup, error)) (b Backup, err error) {
	dir, err := os.MkdirTemp(parent, "tandem-history-*")
	if err != nil {
		return b, err
	}
	defer func() { err = cmp.Or(err, os.RemoveAll(dir)) }()
	w, err := os.OpenFile(filepath.Join(dir, FileName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return b, err
	}
	_, err = io.Copy(w, r)
	if err = cmp.Or(err, w.Close()); err != nil {
		return b, err
	}
	s := Open(unlimited(dir))
	defer func() { err = cmp.Or(err, s.Close()) }()
	s.Stage(s.Log().unapplied())
	// The store checks each page and entry that it reads. It sets a damaged file aside, and goes on with a new one.
	b, err = read(s)
	status := s.Status()
	switch _, missing := os.Stat(filepath.Join(dir, damagedName)); {
	case missing == nil || status.Lost > 0 || errors.Is(err, errFileFailed) && status.Failure == nil:
		return b, badBackup("it is damaged, or is another database than a history")
	case err != nil:
		return b, cmp.Or(status.Failure, err)
	case !status.Lasts:
		return b, badBackup("it is of a later release")
	}
	return b, nil
}
