package store

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file has the rules that a store in a database shares with this one, and what moves entries there.

// IsPinned reports whether e has no age, and stays for as long as it is in this state.
func (e *Entry) IsPinned() bool { return e.isPinned() }

// HasKey reports whether e keeps work from running twice, and so must last for [KeyAge].
func (e *Entry) HasKey() bool { return e.hasKey() }

// IsOffered reports whether e is an open run that may have gone to another node.
func (e *Entry) IsOffered() bool { return e.isOffered() }

// State returns the state under which the run of e is indexed.
func (e *Entry) State() string { return e.state() }

// Stripped returns e without its body, and with a record that says what is gone.
func (e *Entry) Stripped() *Entry { return e.stripped() }

// WithoutSpent returns e without what the queue no longer needs.
func (e *Entry) WithoutSpent() *Entry { return e.withoutSpent() }

// Subjects returns the ids whose end e helps to explain.
func Subjects(e *journal.Event) [][16]byte { return subjects(e) }

// HasRoomForKey reports whether an owner may have a further key, if its keys have own bytes and all keys have all.
func HasRoomForKey(limit, all, own int64) bool { return hasRoomForKey(limit, all, own) }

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
	file, _, register := s.Election()
	b := Backup{Voters: register.Voters, Oldest: s.Status().Oldest}
	if register.Voters > 0 { // A file that remembers no election may lack any decision.
		b.File = file
	}
	mustHold := register.MustHold
	s.file.Load().view(func(t *txn) {
		if t.Tx == nil || register.Voters > 0 {
			return
		}
		others := make(map[string]bool)
		c := t.Bucket(bucketCursors).Cursor()
		for k, _ := c.First(); len(k) >= len(identity.UUID{}); k, _ = c.Next() {
			others[string(k[len(identity.UUID{}):])] = true
		}
		b.Voters = len(others) + 1
	})
	var decisions []*Entry
	if len(register.Decisions) > 0 && Unmarshal(register.Decisions, &decisions) != nil {
		decisions, mustHold = nil, true
	}
	err := s.each(ctx, func(e *Entry) error {
		b.Entries++
		if mustHold && e.IsUnbegun() {
			e = e.Held()
		}
		return yield(e)
	})
	for _, e := range decisions {
		if err != nil || e == nil || !e.IsValid() {
			continue
		}
		if e.IsUnbegun() {
			e = e.Held()
		}
		err = yield(e)
	}
	return b, err
}
