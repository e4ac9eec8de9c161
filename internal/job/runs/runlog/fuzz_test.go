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
	f.Add(fileName(identity.UUID{15: 1}, 7), []byte(header+"frames"))
	f.Add(fileName(identity.UUID{15: 1}, 0), []byte("tandem run log 2\n{}"))
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		id, first, ok := parseName(name)
		if !ok {
			return
		}
		if name != fileName(id, first) {
			t.Fatalf("%q is taken for %q", name, fileName(id, first))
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
		if got := d.Read(id, first); !bytes.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
