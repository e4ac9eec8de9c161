//go:build !unix

package process

import (
	"os"
	"syscall"
)

func apart() *syscall.SysProcAttr { return nil }

// signalGroup can only kill here, and only p itself: there are no groups.
func signalGroup(p *os.Process, sig syscall.Signal) {
	if sig == syscall.SIGKILL {
		_ = p.Kill()
	}
}

func endedBy(*os.ProcessState) syscall.Signal { return syscall.SIGKILL }

func groupLives(*os.Process) bool { return false }
