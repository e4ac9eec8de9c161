package store

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A backup is a stream of entries, not a copy of the file. A copy would need one transaction for as long as the client
// reads, and bbolt can neither grow its file nor use pages again during that.
//
// The stream is the line backupMagic, and then frames: four bytes with a length, and a sealed frame. The last frame
// describes the backup, and has the SHA-256 of all bytes before it.
const (
	backupPrefix = "tandem history backup "
	backupMagic  = backupPrefix + "1\n"

	maxFrame = 32 << 20 // Bytes. No entry comes near that.
)

// A Backup describes a backup.
type Backup struct {
	Registrar string    `cbor:"1,keyasint,omitempty"`
	Realm     string    `cbor:"2,keyasint,omitempty"`
	Began     time.Time `cbor:"3,keyasint,omitzero"` // It has what the store had then. Zero for a copy of the file.
	Entries   int       `cbor:"4,keyasint,omitempty"`
	Doubt     string    `cbor:"5,keyasint,omitempty"` // Why the store itself may have lacked something, or "".
	Lost      uint64    `cbor:"6,keyasint,omitempty"` // As in [Status], after all entries were read.
	// Keys has the files of the cluster's keys by their names, if they were asked for.
	Keys map[string][]byte `cbor:"7,keyasint,omitempty"`

	// Only [ReadDir] sets these.
	File   identity.UUID `cbor:"-"` // Zero if it has no vote.
	Voters int           `cbor:"-"` // How many registrars the cluster has had.
	Oldest time.Time     `cbor:"-"` // As in [Status].
}

// A frame has an entry, or the two other fields.
type frame struct {
	Entry *Entry  `cbor:"1,keyasint,omitempty"`
	End   *Backup `cbor:"2,keyasint,omitempty"`
	Sum   []byte  `cbor:"3,keyasint,omitempty"`
}

// A BadBackupError says why a file is not a usable backup.
type BadBackupError struct{ Why string }

// Error returns the reason.
func (e *BadBackupError) Error() string { return e.Why }

func badBackup(format string, args ...any) error {
	return &BadBackupError{fmt.Sprintf(format, args...)}
}

// IsBackup reports whether r begins like a backup of any version.
func IsBackup(r *bufio.Reader) bool {
	start, _ := r.Peek(len(backupPrefix)) // After a failure it is too short.
	return string(start) == backupPrefix
}

// Backup writes every entry that s has at the time of the call, including those still in memory. An entry that changes
// meanwhile may appear in its later version, and one that expires may be left out. b describes the backup; problems of
// the store are added to it. No lock or transaction is held while w blocks.
func (s *Store) Backup(ctx context.Context, w io.Writer, b Backup) error {
	return WriteBackup(w, b, func(b *Backup, yield func(*Entry) error) error {
		if err := s.each(ctx, s.File(), everything, yield); err != nil {
			return err
		}
		// The status is taken last, because reading the entries may reveal damage. Doubt lists the reasons why the
		// backup may be incomplete, and Lost counts the entries that the store dropped or could not read.
		if status := s.Status(); status.Problem != nil {
			b.Doubt, b.Lost = strings.TrimPrefix(b.Doubt+"; "+status.Problem.Error(), "; "), status.Lost
		}
		return nil
	})
}

// WriteBackup writes a backup of the entries for which each calls yield. each may add to the description. The stream is
// a header line, a length-prefixed frame for each entry, and a last frame with b and the SHA-256 of all earlier bytes.
func WriteBackup(w io.Writer, b Backup, each func(b *Backup, yield func(*Entry) error) error) error {
	b.Began, b.Entries = time.Now().UTC(), 0
	buffer, sum := bufio.NewWriterSize(w, 64<<10), sha256.New()
	out := io.MultiWriter(buffer, sum)
	write := func(f frame) error {
		sealed := sealWithCRC(f)
		if len(sealed) > maxFrame {
			return fmt.Errorf("a record or the keys have %d bytes, and a backup takes only %d", len(sealed), maxFrame)
		}
		_, err := out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(sealed))), sealed...))
		return err
	}
	// This cannot fail, because the line fits into the empty buffer.
	_, _ = io.WriteString(out, backupMagic)
	if err := each(&b, func(e *Entry) error { b.Entries++; return write(frame{Entry: e}) }); err != nil {
		return err
	}
	if err := write(frame{End: &b, Sum: sum.Sum(nil)}); err != nil {
		return err
	}
	return buffer.Flush()
}

// CheckBackup reads a backup to its end. If it is not whole, the error is a [*BadBackupError]; other errors are from r.
func CheckBackup(r io.Reader) (Backup, error) {
	return readBackup(bufio.NewReader(r), func(*Entry) error { return nil })
}

// readBackup calls yield for each entry of the backup in r, and returns its description. The checksum comes last, so
// only a nil error says that the entries were complete and intact.
func readBackup(r *bufio.Reader, yield func(*Entry) error) (Backup, error) {
	in := &frameReader{from: r, sum: sha256.New()}
	start, err := r.Peek(len(backupMagic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return Backup{}, err
	case len(start) == 0:
		return Backup{}, badBackup("it is empty")
	case !IsBackup(r):
		return Backup{}, badBackup("it is not a backup of a history")
	// The first line has the right prefix but another version. If it is merely cut short, the read below reports that.
	case err == nil && string(start) != backupMagic:
		return Backup{}, badBackup("it is damaged, or of a later release: it begins with %q", start)
	}
	if _, err := in.read(len(backupMagic)); err != nil {
		return Backup{}, err
	}
	for {
		// The checksum in the last frame covers only the bytes before that frame.
		sum := in.sum.Sum(nil)
		f, err := in.frame()
		switch {
		case err != nil:
			return Backup{}, err
		case f.End != nil && !bytes.Equal(f.Sum, sum):
			return Backup{}, badBackup("it is damaged: its checksum is wrong")
		case f.End != nil:
			// in.end fails if any data follows.
			return *f.End, in.end()
		case f.Entry == nil || !f.Entry.IsValid():
			return Backup{}, badBackup("it has a kind of record of a later release")
		}
		f.Entry.Upgrade()
		if err := yield(f.Entry); err != nil {
			return Backup{}, err
		}
	}
}

// A frameReader reads the frames of a backup.
type frameReader struct {
	from io.Reader
	sum  hash.Hash // Of what it has read.
	at   int       // How many bytes that is.
}

// read returns the next n bytes, and adds them to the checksum. Fewer bytes mean that the backup is truncated.
func (r *frameReader) read(n int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r.from, int64(n)))
	r.sum.Write(data)
	r.at += len(data)
	if err == nil && len(data) < n {
		err = badBackup("its end is missing: it stops after %d bytes", r.at)
	}
	return data, err
}

// frame reads one length-prefixed frame. An implausible length or a wrong checksum is reported as damage.
func (r *frameReader) frame() (f frame, err error) {
	at := r.at
	data, err := r.read(4)
	if err != nil {
		return f, err
	}
	if n := binary.BigEndian.Uint32(data); n <= maxFrame {
		// Return on a read error or an intact frame. A damaged one falls through.
		if data, err = r.read(int(n)); err != nil || unsealWithCRC(data, &f) {
			return f, err
		}
	}
	return f, badBackup("it is damaged after byte %d", at)
}

// end returns nil if nothing is left to read.
func (r *frameReader) end() error {
	switch n, err := io.ReadFull(r.from, make([]byte, 1)); {
	case n > 0:
		return badBackup("other data follows its end, after byte %d", r.at)
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}
