package process

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Hosts that start at the same time share a control group. One must not remove the other's new group, which is
// still empty, as abandoned.
func TestFeatures_leavesNewGroupsToOthers(t *testing.T) {
	m, err := findFeatures()
	if err != nil {
		t.Fatal(err)
	}
	if m.groups == "" {
		t.Skip("there is no control group that can be written")
	}
	others := m.leaf(7)
	fd, err := others.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer others.Remove()
	defer syscall.Close(fd)
	if !m.groupsWork() {
		t.Error("groups do not work any more")
	}
	if _, err := os.Stat(string(others)); err != nil {
		t.Errorf("another host's group: %v", err)
	}
}

func TestContains_findsTextAcrossBlocks(t *testing.T) {
	t.Parallel()
	const text = "shim"
	path := filepath.Join(t.TempDir(), "file")
	for at := searchBlock - 2*len(text); at <= searchBlock+len(text); at++ {
		if err := os.WriteFile(path, append(make([]byte, at), text...), 0o600); err != nil {
			t.Fatal(err)
		}
		if !contains(path, text) || contains(path, text+"s") {
			t.Errorf("wrong answer for a text at byte %d", at)
		}
	}
}
