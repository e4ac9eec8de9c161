//go:build !unix

package process

import (
	"errors"
	"os"
	"syscall"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// withoutTerminal returns no attributes. On Unix, they detach a program from the terminal.
func withoutTerminal() *syscall.SysProcAttr { return nil }

// signalGroup can only kill here, and only the process with that id: there are no groups.
func signalGroup(id int, sig syscall.Signal) {
	if p, err := os.FindProcess(id); err == nil && sig == syscall.SIGKILL {
		_ = p.Kill()
	}
}

// Alert does nothing here: there is no SIGURG.
func (t *Tree) Alert() {}

func endedBy(*os.ProcessState) syscall.Signal { return syscall.SIGKILL }

func groupLives(int) bool { return false }

// lockDir fails: without locks, other processes could not tell which temporary directories are in use.
func lockDir(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func ownerOf(os.DirEntry) *shim.User { return nil }
