//go:build !linux

package process

import (
	"errors"
	"runtime"
)

// MayHide reports false: [Hide] needs Linux.
func MayHide() bool { return false }

// WithholdAdmin does nothing: only Linux has capabilities.
func WithholdAdmin() {}

// Hide returns an error: only Linux has mount namespaces.
func Hide(string, ...string) error {
	return errors.New("this needs Linux, and the system is " + runtime.GOOS)
}

// HideFailure returns nil: there is nothing that a user could do about it.
func HideFailure() error { return nil }

// IsHidden reports false: see [Hide].
func IsHidden(string) bool { return false }

// A view is that of this process here.
type view struct{}

func (*view) update() error { return nil }

func onOwnThread(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	f()
}
