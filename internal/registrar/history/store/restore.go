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
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// configWithoutEviction returns the configuration of a store in dir that removes nothing. The limits apply when a
// registrar opens it.
func configWithoutEviction(dir string) Config {
	return Config{Dir: dir, Age: 100 * 365 * 24 * time.Hour, Size: 1 << 50}
}

// Restore makes a new file in the empty directory dir. r is a backup, or a copy of the file of a stopped store. If it
// is neither, or is not whole, the error is a [*BadBackupError]. After any error, dir holds nothing of use.
//
// The new file belongs to no Raft group. When it joins one, the group copies the entries that it lacks. It claims to
// reach back only to its own start, because it lacks what happened after the backup. Its open runs are marked as
// [Entry.Restored].
func Restore(ctx context.Context, r io.Reader, dir string) (b Backup, err error) {
	s := Open(configWithoutEviction(dir))
	defer func() { err = cmp.Or(err, s.Close()) }()
	b, err = read(ctx, r, dir, func(e *Entry) error {
		// An unfinished run may have begun or ended since the backup. So that it cannot run twice, a queued one does
		// not start until an operator releases it.
		if e.Record != nil && !e.Record.Run.IsOver() {
			e = e.Held()
		}
		return s.stageThrottled(ctx, e)
	})
	if err == nil {
		err = s.AddHoldNote(ctx, queue.HoldRestore)
	}
	if err == nil {
		// Flush the entries. IsRestored makes the next Open take its own time as the start of the history.
		err = s.writeAndApply(ctx, nil, func(t *txn) error { t.state.IsRestored = true; return nil })
	}
	return b, err
}

// Check verifies a backup, or a copy of a history file, without restoring it. A copy needs room in the directory for
// temporary files.
func Check(ctx context.Context, r io.Reader) (Backup, error) {
	return Read(ctx, r, func(*Entry) error { return context.Cause(ctx) })
}

// DirHasUnbegun reports whether the stopped store in dir may have a queued run that did not start yet.
func DirHasUnbegun(dir string) bool { return dirHas(dir, (*Store).HasUnbegun) }

// DirHasRuns reports whether the directory of a stopped store may have a run in any state.
func DirHasRuns(dir string) bool {
	return dirHas(dir, func(s *Store) bool { return s.mayHave("", func(e *Entry) bool { return e.Record != nil }) })
}

// dirHas opens the stopped store in dir, and returns what finds says. It returns true if the file cannot be read whole,
// so that callers do not treat a file that may have runs as empty.
func dirHas(dir string, finds func(*Store) bool) bool {
	if !mayHaveData(filepath.Join(dir, FileName)) {
		return false
	}
	s := Open(configWithoutEviction(dir))
	status := s.Status()
	// IsDurable is false if the store could not use the file. IsSalvaging means that the file was damaged.
	has := !status.IsDurable || status.IsSalvaging || finds(s)
	return s.Close() != nil || has
}

// HoldDir puts the queued runs of the stopped store in dir on hold, so that they wait for an operator to release them.
// These writes bypass the Raft log, and make the file differ from its replicas. So the file first leaves its Raft
// group.
func HoldDir(ctx context.Context, dir string) (err error) {
	s := Open(configWithoutEviction(dir))
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.Leave(ctx); err != nil {
		return err
	}
	if err := s.AddHoldNote(ctx, queue.HoldHandover); err != nil {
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

// Read calls yield for each entry of a backup, or of a copy of a file. Only a nil error says that these were all. The
// errors are those of [Restore]. A copy needs room in the directory for temporary files.
func Read(ctx context.Context, r io.Reader, yield func(*Entry) error) (Backup, error) {
	return read(ctx, r, "", yield)
}

// read calls yield for each entry of r, which is a backup or a bbolt file. bbolt cannot read a stream, so such a file
// is first copied below dir. A bbolt file without entries is refused, because it has nothing to restore.
func read(ctx context.Context, r io.Reader, dir string, yield func(*Entry) error) (Backup, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	if !isDatabase(in) {
		return readBackup(in, yield)
	}
	b, err := readCopy(ctx, in, dir, yield)
	if err == nil && b.Entries == 0 {
		err = badBackup("it has no records")
	}
	// The other fields describe the file's place in its cluster, which only ReadDir reports.
	return Backup{Entries: b.Entries}, err
}

// ReadDir calls yield for each entry of the stopped store in dir. It works on a temporary copy in dir, so the file does
// not change.
func ReadDir(ctx context.Context, dir string, yield func(*Entry) error) (Backup, error) {
	f, err := os.Open(filepath.Join(dir, FileName))
	if err != nil {
		return Backup{}, err
	}
	defer f.Close()
	return readCopy(ctx, f, dir, yield)
}

// readCopy calls yield for each entry of the file that r has. It works on a copy in a new directory below parent. A
// store falls back on a temporary file if the format is too new, which is how a later release is recognized.
func readCopy(ctx context.Context, r io.Reader, parent string, yield func(*Entry) error) (b Backup, err error) {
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
	s := Open(configWithoutEviction(dir))
	defer func() { err = cmp.Or(err, s.Close()) }()
	// The store checks each page and entry that it reads. It sets a damaged file aside, and goes on with a new one.
	// Single unreadable entries are noted in s.missing.
	b, err = s.export(ctx, yield)
	status := s.Status()
	_, statErr := os.Stat(filepath.Join(dir, damagedName))
	wasSetAside := statErr == nil
	isDamaged := wasSetAside || s.missing.count() > 0 || errors.As(err, new(*brokenError))
	switch {
	// If the file is unreadable although the disk reported no failure, its content is at fault.
	case isDamaged, status.IsUnreadable && status.Failure == nil:
		return b, badBackup("it is damaged, or is another database than a history")
	case err != nil:
		return b, cmp.Or(status.Failure, err)
	// The store fell back on a temporary file.
	case !status.IsDurable:
		return b, badBackup("it is of a later release")
	}
	return b, nil
}

// export calls yield for each entry, and returns a description of the file. It includes entries that are only in the
// Raft log, or in the register, where format 1 keeps the last changes to the queue that the registrars voted on
// (decisions). A queued run whose latest change is uncertain is marked to wait for an operator's release (Held), so
// that it cannot run twice.
func (s *Store) export(ctx context.Context, yield func(*Entry) error) (Backup, error) {
	l, register := s.Log(), s.Register()
	if l.unreadable > 0 {
		return Backup{}, &brokenError{"its log is unreadable"}
	}
	// The size of the cluster comes from Raft, or else from what format 1 has recorded.
	b := Backup{File: l.File, Voters: cmp.Or(len(l.Voters()), register.Voters, s.countPeers()+1), Oldest: s.Status().Oldest}
	// If its registrar was not a voting member, the file may lack any change to the queue. A zero id tells the caller
	// so.
	if !l.IsVoter() && register.Voters == 0 {
		b.File = identity.UUID{}
	}
	// These last changes may not be committed. mustHold says that decisions may be lost, which affects all queued runs.
	decisions, mustHold := Decided(register)
	for i, e := range decisions {
		if e.IsUnbegun() {
			decisions[i] = e.Held()
		}
	}
	// Staging makes these entries visible to the read below. unapplied has already marked the queued runs in the
	// uncommitted part of the Raft log.
	s.Stage(append(decisions, l.unapplied()...))
	err := s.each(ctx, l.File, everything, func(e *Entry) error {
		b.Entries++
		if mustHold && e.IsUnbegun() {
			e = e.Held()
		}
		return yield(e)
	})
	return b, err
}
