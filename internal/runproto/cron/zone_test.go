package cron

import (
	"archive/zip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestZoneName_findsEveryZoneInAnyCase(t *testing.T) {
	t.Parallel()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	database, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	for _, zone := range database.File {
		for _, name := range []string{strings.ToLower(zone.Name), strings.ToUpper(zone.Name)} {
			if got := ZoneName(name); got != zone.Name {
				t.Errorf("ZoneName(%q) = %q, want %q", name, got, zone.Name)
			}
		}
	}
}
