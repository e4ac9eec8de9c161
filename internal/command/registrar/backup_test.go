package registrar

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// backUpDamage writes a backup of a history whose only run is damaged.
func backUpDamage(ctx context.Context, w io.Writer, dir string) error {
	s, path := store.Open(store.Config{Dir: dir}), filepath.Join(dir, store.FileName)
	run := &store.Entry{Record: &journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunOK, Label: "needle"}}}
	written := errors.Join(s.Write(ctx, []*store.Entry{run}), s.Close())
	file, err := os.ReadFile(path)
	err = errors.Join(written, err, os.WriteFile(path, bytes.ReplaceAll(file, []byte("needle"), []byte("noodle")), 0o600))
	s = store.Open(store.Config{Dir: dir})
	return errors.Join(err, s.Backup(ctx, w, store.Backup{}), s.Close())
}

func TestBackup_keepsTheEarlierFileIfItFindsDamage(t *testing.T) {
	var good, damaged bytes.Buffer
	path := filepath.Join(t.TempDir(), "history.backup")
	err := errors.Join(emptyHistory{}.Backup(t.Context(), &good, nil, nil), backUpDamage(t.Context(), &damaged, t.TempDir()))
	if err = errors.Join(err, os.WriteFile(path, good.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Write(damaged.Bytes())
	}))
	defer server.Close()
	t.Setenv("REGISTRAR_ADDR", server.URL)
	for _, target := range []string{path, standardStream} {
		code, _, stderr := execute(t, false, "backup", target)
		if now, _ := os.ReadFile(path); code != cli.Degraded || !bytes.Equal(now, good.Bytes()) {
			t.Errorf("to %s: exit code %d, and the file has %d of %d bytes\n%s", target, code, len(now), good.Len(), stderr)
		}
	}
	code, _, stderr := execute(t, false, "backup", path, "--allow-stale")
	if now, _ := os.ReadFile(path); code != 0 || !bytes.Equal(now, damaged.Bytes()) {
		t.Errorf("with --allow-stale: exit code %d\n%s", code, stderr)
	}
}
