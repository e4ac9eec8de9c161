package runlog

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func FuzzDir_readsOnlyItsOwnFormat(f *testing.F) {
	f.Add(fileName(identity.UUID{15: 1}, Segment{First: 7}), []byte(header+"frames"))
	f.Add(fileName(identity.UUID{15: 1}, Segment{}), []byte("tandem run log 2\n{}"))
	f.Add(fileName(identity.UUID{15: 1}, Segment{First: 7, Printed: 2, HasText: true}), []byte(header+"text"))
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		id, at, ok := parseName(name)
		if !ok {
			return
		}
		if name != fileName(id, at) {
			t.Fatalf("%q is taken for %q", name, fileName(id, at))
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
		d, err := Open(dir, DefaultSize, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		want, isOurs := bytes.CutPrefix(data, []byte(header))
		if !isOurs {
			want = nil
		}
		if got := d.Read(id, at); !bytes.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
