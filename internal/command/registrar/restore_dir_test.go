package registrar

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// backupWithKeys makes a server in dir, and returns a backup with its keys after change.
func backupWithKeys(t *testing.T, dir string, change func(files map[string][]byte)) []byte {
	t.Helper()
	state, err := enroll.Create(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := state.Export()
	if err != nil {
		t.Fatal(err)
	}
	change(files)
	var b bytes.Buffer
	if err := store.WriteBackup(&b, store.Backup{Keys: files}, func(*store.Backup, func(*store.Entry) error) error { return nil }); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestRestoreDir_replacesKeysOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		to                restoreTarget
		isOther, replaces bool
		err               error
	}{
		"own keys know of later revocations": {to: restoreTarget{replace: true}},
		"own keys alone":                     {to: restoreTarget{replace: true, only: onlyKeys}, replaces: true},
		"other keys":                         {isOther: true, err: errHasKeys},
		"other keys with replace":            {to: restoreTarget{replace: true}, isOther: true, replaces: true},
		"only the history":                   {to: restoreTarget{replace: true, only: onlyHistory}, isOther: true},
	} {
		c.to.dir = t.TempDir()
		backup := backupWithKeys(t, c.to.dir, func(map[string][]byte) {})
		if c.isOther {
			backup = backupWithKeys(t, t.TempDir(), func(map[string][]byte) {})
		}
		_, err := restoreDir(t.Context(), bytes.NewReader(backup), c.to)
		kept, _ := filepath.Glob(filepath.Join(c.to.dir, "keys.replaced-*", "ca.key"))
		if !errors.Is(err, c.err) || (len(kept) == 1) != c.replaces {
			t.Errorf("%s: the restore ends with %v, and sets %q aside", name, err, kept)
		}
	}
}

func TestRestoreDir_takesNothingFromABadFile(t *testing.T) {
	t.Parallel()
	good := backupWithKeys(t, t.TempDir(), func(map[string][]byte) {})
	for name, backup := range map[string][]byte{
		"truncated":    good[:len(good)-100],
		"damaged":      bytes.Replace(good, []byte("Nobody"), []byte("nobody"), 1),
		"unusable key": backupWithKeys(t, t.TempDir(), func(files map[string][]byte) { files["ca.key"] = nil }),
	} {
		dir := t.TempDir()
		_, err := restoreDir(t.Context(), bytes.NewReader(backup), restoreTarget{dir: dir})
		if left, _ := os.ReadDir(dir); err == nil || len(left) != 2 {
			t.Errorf("%s: the restore ends with %v, and leaves %v; want an error, and only the lock and .gitignore", name, err, left)
		}
	}
}
