package runlog

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func open(t *testing.T, path string) (*Dir, *bytes.Buffer) {
	t.Helper()
	warnings := new(bytes.Buffer)
	d, err := Open(path, 2*MinSize, slog.New(slog.NewTextHandler(warnings, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return d, warnings
}

// fill writes a log of so many segments.
func fill(d *Dir, segments int) identity.UUID {
	id := identity.New()
	w := d.Create(id)
	for seq := range uint64(segments) {
		w.Write(seq+1, make([]byte, segmentSize))
	}
	w.Close([]byte("end"))
	return id
}

func TestDir_staysWithinItsSize(t *testing.T) {
	path := t.TempDir()
	foreign := filepath.Join(path, "notes.1.log")
	if err := os.WriteFile(foreign, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d, _ := open(t, path)
	quiet, loud := fill(d, 1), fill(d, 12)
	for _, d := range []*Dir{d, func() *Dir { d, _ := open(t, path); return d }()} {
		kept, _ := d.Segments(loud)
		if _, ok := d.Segments(quiet); !ok || !slices.Equal(kept, []uint64{7, 8, 9, 10, 11, 12}) || string(d.Read(loud, 0)) != "end" {
			t.Errorf("the quiet run has a log: %t; the loud one has the segments %v", ok, kept)
		}
	}
	fill(d, 3)
	if _, ok := d.Segments(quiet); ok {
		t.Error("the oldest log has not made room")
	}
	entries, _ := os.ReadDir(path)
	var size int64
	for _, e := range entries {
		info, _ := e.Info()
		size += info.Size()
	}
	if _, err := os.Stat(foreign); err != nil || size > d.size || len(entries) != d.files+1 {
		t.Errorf("%d files with %d bytes, of which %d are counted; the foreign file: %v", len(entries), size, d.files, err)
	}
}

func TestWriter_goesOnAfterFailure(t *testing.T) {
	path := filepath.Join(t.TempDir(), "logs")
	synctest.Test(t, func(t *testing.T) {
		d, warnings := open(t, path)
		id := identity.New()
		w := d.Create(id)
		_ = os.Remove(path)
		w.Write(1, []byte("lost"))
		_ = os.Mkdir(path, 0o700)
		time.Sleep(retryPause)
		w.Write(2, []byte("kept"))
		w.Close(nil)
		if kept, _ := d.Segments(id); !slices.Equal(kept, []uint64{2}) || string(d.Read(id, 2)) != "kept" || strings.Count(warnings.String(), "\n") != 1 {
			t.Errorf("segments: %v; warnings: %s", kept, warnings)
		}
	})
}

func TestDir_doesNotReadLaterVersion(t *testing.T) {
	path, id := t.TempDir(), identity.New()
	if err := os.WriteFile(filepath.Join(path, fileName(id, 1)), []byte("tandem run log 2\nsomething new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if d, warnings := open(t, path); d.Read(id, 1) != nil || !strings.Contains(warnings.String(), "later release") {
		t.Errorf("it has read the file, or warns with %q", warnings)
	}
}
