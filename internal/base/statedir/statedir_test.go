package statedir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFile_keepsWhatWasSavedLast(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a", "b")
	for _, want := range []string{"", "one", "two\nlines\n", ""} {
		dir, err := Open(path) // Each time as after a restart.
		if err != nil {
			t.Fatal(err)
		}
		if err := dir.File("f").Save([]byte(want)); err != nil {
			t.Fatal(err)
		}
		if got, err := dir.File("f").Load(); string(got) != want || got == nil || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	left, err := os.ReadDir(path)
	if err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v, want one file", left, err)
	}
	dir, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := dir.File("other").Load(); got != nil || err != nil {
		t.Errorf("what was never saved: %q, %v, want nothing", got, err)
	}
}

// A file that was truncated, changed or written by another program is an error that names the file, never an empty
// state.
func TestFile_damageIsSaid(t *testing.T) {
	dir, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f := dir.File("f")
	if err := f.Save([]byte("something to keep")); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(f.path)
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][]byte{
		"empty": {}, "cut": good[:len(good)-1], "no checksum": []byte("hello\n"), "changed": []byte(strings.Replace(string(good), "keep", "lose", 1)),
		"large": make([]byte, maxSize+1), "only a checksum": good[:64],
	} {
		if err := os.WriteFile(f.path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		data, err := f.Load()
		if _, ok := errors.AsType[*CorruptError](err); !ok || data != nil || !strings.Contains(err.Error(), f.path) {
			t.Errorf("%s: %q, %v, want a CorruptError that names the file", name, data, err)
		}
	}
}

func TestOpen_refusesWhatCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "below"), "/proc/tandem"} {
		if _, err := Open(path); err == nil || !strings.Contains(err.Error(), "state directory") {
			t.Errorf("Open(%s) = %v, want an error that says what for", path, err)
		}
	}
	d, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := d.File("taken").Save([]byte("x")); err == nil || !strings.Contains(err.Error(), "taken") {
		t.Errorf("saved over a directory: %v", err)
	}
	if _, err := d.File("taken").Load(); err == nil {
		t.Error("loaded a directory")
	}
}

func TestDir_installKeepsTheEarlierFile(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	at := func(name string) string { return filepath.Join(path, name) }
	dir, err := Open(path)
	if err == nil {
		err = errors.Join(Replace(at("file"), []byte("old"), 0o600), Replace(at("next"), []byte("new"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	if dir.Install(at("missing"), "file", at("kept")) == nil || ReplaceWith(at("file"), 0o600, func(*os.File) error { return os.ErrClosed }) == nil {
		t.Error("a failure is not reported")
	}
	if err := dir.Install(at("next"), "file", at("kept")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"file": "new", "kept": "old"} {
		if got, err := os.ReadFile(at(name)); string(got) != want {
			t.Errorf("%s has %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestMakePrivateFor_takesOnlyADirectoryOfThatUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give a directory to another user")
	}
	const uid = 12345
	dir, link := filepath.Join(t.TempDir(), "dir"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(MakePrivateFor(dir, uid), MakePrivateFor(dir, uid), os.Symlink(dir, link), os.Lchown(link, uid, -1)); err != nil {
		t.Fatal(err)
	}
	if MakePrivateFor(dir, uid+1) == nil {
		t.Error("it takes the directory of another user")
	}
	if MakePrivateFor(link, uid) == nil {
		t.Error("it takes a link")
	}
}
