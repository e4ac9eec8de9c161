package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/runs/succession"
)

func TestNotes_haveADefaultForEachClusterAndName(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	pathOf := func(m Member) string {
		cfg, err := (&Config{Member: m}).notesConfig()
		if err != nil || strings.Contains(cfg.Cluster, "secret") {
			t.Fatalf("got %+v, %v", cfg, err)
		}
		return cfg.Path
	}
	first := pathOf(Member{Name: "n", URL: "a,b"})
	for m, want := range map[*Member]bool{
		{Name: "n", URL: "b,bob:secret@a"}:  true,
		{Name: "m", URL: "a,b"}:             false,
		{Name: "n", URL: "c"}:               false,
		{Name: "n", URL: "a,b", Realm: "r"}: false,
	} {
		if got := pathOf(*m) == first; got != want {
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
		cfg, err := (&Config{Member: Member{StateDir: state}}).notesConfig()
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

func TestNotes_areTemporaryOnlyInATempDir(t *testing.T) {
	t.Parallel()
	for where, want := range map[Notes]bool{{TempDir: "a"}: true, {ClusterDir: "a"}: false} {
		cfg, err := (&Config{Runs: Runs{Notes: where}}).notesConfig()
		if err != nil || cfg.IsTemporary != want || cfg.Cluster != "" {
			t.Errorf("%+v: got %+v, %v", where, cfg, err)
		}
	}
}

func TestNotes_keepEndsOnlyOnALastingDisk(t *testing.T) {
	for name, tt := range map[string]struct {
		notes   Notes
		volume  string
		hasNone bool
		want    bool
	}{
		"a state directory":             {notes: Notes{ClusterDir: "dir"}, volume: "volume", want: true},
		"the home directory":            {want: true},
		"a cluster that stores nothing": {notes: Notes{IsOff: true}, hasNone: true, want: true},
		"a copy without state":          {notes: Notes{Root: "memory"}},
		"the volume of a pod":           {volume: "volume"},
		"no place for notes":            {hasNone: true},
	} {
		t.Setenv(notesVar, tt.volume)
		n := new(Node)
		n.cfg.Notes = tt.notes
		if !tt.hasNone {
			n.successor = new(succession.Successor)
		}
		if got := n.keepsEnds(); got != tt.want {
			t.Errorf("with %s, keepsEnds() = %v", name, got)
		}
	}
}
