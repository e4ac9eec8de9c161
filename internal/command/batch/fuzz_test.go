package batch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func FuzzProgress_isReadPastDamage(f *testing.F) {
	var k key
	sum := strings.Repeat("00", 16)
	id := identity.UUID{15: 1}.String()
	for _, rest := range []string{"run " + id + " " + id, "sending " + id, "ended 1", "sent " + sum + " 01", "file " + strings.Repeat(sum+" ", 3) + `1 2 "a"`} {
		f.Add(fmt.Appendf(nil, "%x %s", k[:], rest))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, progressFile), fmt.Appendf(nil, "%s\n%x ok\n", data, k[:]), 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := loadProgress(dir); err != nil || !p.succeeded[k] {
			t.Errorf("the success in the last line is lost: %v", err)
		}
	})
}
