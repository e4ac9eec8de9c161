package logging

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit/terminal"
)

const asServer = "TEST_AS_SERVER"

func TestMain(m *testing.M) {
	if os.Getenv(asServer) != "" {
		fmt.Fprintln(os.Stderr, "shows:", MayShowSecrets(os.Stdout))
		return
	}
	m.Run()
}

func TestMayShowSecrets_notOnTheTerminalOfAContainer(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// A shell that has another command to run stays the parent of the first.
	for _, tt := range []struct {
		name, script string
		want         bool
	}{
		{"the first process", `exec "$0"`, false},
		{"below an init", `"$0"; exit`, false},
		{"in a shell below an init", `("$0"; exit); exit`, true},
	} {
		var said strings.Builder
		cmd := exec.CommandContext(t.Context(), "sh", "-c", tt.script, self)
		cmd.Env = append(os.Environ(), asServer+"=1")
		cmd.Stdout, cmd.Stderr = terminal.Into(t, io.Discard), &said
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
		if err := cmd.Start(); err != nil {
			t.Skipf("it needs the right to make a PID namespace: %v", err)
		}
		if err := cmd.Wait(); err != nil || !strings.Contains(said.String(), fmt.Sprint("shows: ", tt.want)) {
			t.Errorf("%s: got %q and %v, want %t", tt.name, &said, err, tt.want)
		}
	}
}
