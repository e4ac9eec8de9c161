package tandem

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// initialized starts this program with args, and returns how many bytes the initialization of each package allocates.
func initialized(t *testing.T, args ...string) map[string]int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
	cmd.Args, cmd.Env = args, []string{"GODEBUG=inittrace=1"}
	output, _ := cmd.CombinedOutput() // A shim without a job fails.
	sizes := make(map[string]int)
	for _, match := range regexp.MustCompile(`(?m)^init (\S+) .* (\d+) bytes`).FindAllStringSubmatch(string(output), -1) {
		sizes[match[1]], _ = strconv.Atoi(match[2])
	}
	if len(sizes) == 0 {
		t.Fatalf("no package was initialized: %s", output)
	}
	return sizes
}

func TestStart_ourPackagesAllocateLittle(t *testing.T) {
	t.Parallel()
	for pkg, size := range initialized(t, "tandem.test", "-test.run=^$") {
		isOurs := strings.HasPrefix(pkg, "github.com/tandem-actors/") && !strings.HasSuffix(pkg, "/command/tandem") // That has these tests.
		if isOurs && size > 30<<10 {
			t.Errorf("%s allocates %d bytes at every start: make its variables at their first use, as with package lazy", pkg, size)
		}
	}
}

func TestStart_aShimInitializesFewPackages(t *testing.T) {
	t.Parallel()
	if testing.CoverMode() != "" {
		t.Skip("coverage adds imports to the shim")
	}
	if n := len(initialized(t, shim.Name)); n > 100 {
		t.Errorf("%d packages are initialized before the shim runs: see the imports of package shim", n)
	}
}
