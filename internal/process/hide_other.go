//go:build !linux

package process

import (
	"errors"
	"runtime"
)

// MayHide reports whether this process has the rights for [Hide], which it never has here.
func MayHide() bool { return false }

// WithholdAdmin does nothing here. On Linux, it keeps programs from inheriting the capability that [Hide] needs.
func WithholdAdmin() {}

// Hide always fails here. On Linux, it hides directories and files from the programs that this process starts.
func Hide(string, ...string) error {
	return errors.New("this needs Linux, and the system is " + runtime.GOOS)
}

// HideFailure returns nil, because a user could do nothing about it here. On Linux, it says why [Hide] has failed.
func HideFailure() error { return nil }

// IsHidden reports whether [Hide] keeps a file from programs, which it never does here.
func IsHidden(string) bool { return false }

// A view is the files that programs see. Here they see what this process does, so there is nothing to update.
type view struct{}

func (*view) update() error { return nil }

// onOwnThread calls f on a thread that no other goroutine uses meanwhile.
func onOwnThread(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	f()
}
