package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNotes_haveADefaultForEachClusterAndName(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	pathOf := func(m member) string {
		cfg, err := (&runner{member: &m}).notesConfig()
		if err != nil || strings.Contains(cfg.Cluster, "secret") {
			t.Fatalf("got %+v, %v", cfg, err)
		}
		return cfg.Path
	}
	first := pathOf(member{name: "n", join: "a,b"})
	for m, want := range map[member]bool{
		{name: "n", join: "b,bob:secret@a"}:  true,
		{name: "m", join: "a,b"}:             false,
		{name: "n", join: "c"}:               false,
		{name: "n", join: "a,b", realm: "r"}: false,
	} {
		if got := pathOf(m) == first; got != want {
			t.Errorf("%+v has the same directory: %v, want %v", m, got, want)
		}
	}
}

func TestNotes_needAHome(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "")
	for _, home := range []string{"", os.DevNull, filepath.Join(t.TempDir(), "missing")} {
		t.Setenv("HOME", home)
		if path, err := defaultNotes(); err == nil {
			t.Errorf("the home %q gives %s", home, path)
		}
	}
}

func TestNotes_useTheVolumeOfAPodOnlyWithoutAStateDirectory(t *testing.T) {
	volume := t.TempDir()
	t.Setenv(notesVar, volume)
	for state, want := range map[string]string{"": volume, "own": "own"} {
		cfg, err := (&runner{member: &member{state: state}}).notesConfig()
		if err != nil || filepath.Dir(cfg.Path) != want {
			t.Errorf("with the state directory %q: got %q, %v; want a path in %s", state, cfg.Path, err, want)
		}
	}
}

func TestProtectVolume_closesOnlyWhatLacksTheStickyBit(t *testing.T) {
	t.Parallel()
	for mode, want := range map[os.FileMode]os.FileMode{0o777: 0o700, 0o777 | os.ModeSticky: 0o777} {
		volume := t.TempDir()
		if err := os.Chmod(volume, mode); err != nil {
			t.Fatal(err)
		}
		protectVolume(volume)
		info, err := os.Stat(volume)
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%v became %v, want %v", mode, got, want)
		}
	}
}

func TestNotes_ofALocalClusterAreTemporaryWithoutAStateDirectory(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for state, want := range map[string]bool{"": true, t.TempDir(): false} {
		l := &local{state: state}
		release := l.shareNotes()
		r := &runner{member: new(member), child: true}
		r.sharedDir = l.notes
		if cfg, err := r.notesConfig(); err != nil || cfg.IsTemporary != want {
			t.Errorf("with the state directory %q: got %+v, %v", state, cfg, err)
		}
		release()
	}
}
