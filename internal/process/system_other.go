//go:build !unix

package process

import (
	"os"
	"syscall"
)

func apart() *syscall.SysProcAttr { return nil }

// signalGroup can only kill here, and only the process with that id: there are no groups.
func signalGroup(id int, sig syscall.Signal) {
	if p, err := os.FindProcess(id); err == nil && sig == syscall.SIGKILL {
		_ = p.Kill()
	}
}

func endedBy(*os.ProcessState) syscall.Signal { return syscall.SIGKILL }

func groupLives(int) bool { return false }
