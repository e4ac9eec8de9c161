package provenance

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOrigin_tellsAClone(t *testing.T) {
	t.Parallel()
	for differences, want := range map[string]bool{
		"boot device":                    false,
		"boot host name":                 false, // Renamed.
		"file device":                    false, // Restored or moved.
		"host name id container":         false, // Recreated with its volume.
		"boot host name id container":    false,
		"boot board cards container":     false, // Its volume has followed it.
		"boot host name id board remote": false, // A shared home.
		"host name id":                   false,
		"boot cards":                     false,
		"file id":                        true,
		"file host container":            true,
		"file name":                      true,
		"boot id":                        true,
		"device host":                    true,
		"device host container":          false,
		"device id":                      true,
		"boot board cards":               true,
		"boot board host container":      true,
	} {
		has := func(word string) bool { return strings.Contains(differences, word) }
		origin := func(mark string) Origin {
			of := func(word string) string {
				if has(word) {
					return word + mark
				}
				return word
			}
			m := Machine{Boot: of("boot"), ID: of("id"), Board: of("board"), Cards: []string{of("cards")}}
			if !has("container") {
				m.Name = of("host")
			}
			return Origin{Provenance{Machine: m, File: of("file"), Device: uint64(len(of("device"))), IsLocal: !has("remote")}, of("host"), of("name")}
		}
		if got := origin("2").IsCloneOf(origin("")); got != want {
			t.Errorf("%s: got %v", differences, got)
		}
	}
}

func TestOrigin_tellsACloneWithoutAnEarlierOrigin(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "key")
	os.WriteFile(path, []byte("x"), 0o600)
	o, err := OriginOf(path, "b")
	if err != nil || !o.Provenance.IsLocal || birthOf(path).IsZero() {
		t.Skipf("needs a local file system with times of birth: %v", err)
	}
	if o.IsNewerThan(path) {
		t.Error("an original passes for a copy")
	}
	os.Chtimes(path, time.Time{}, time.Now().Add(-time.Minute)) // As a copy keeps it.
	if !o.IsNewerThan(path) {
		t.Error("a copy passes for the original")
	}
}
