//go:build !linux

package process

import (
	"errors"
	"os"
	"runtime"
)

func (r Restrictions) prepareSystem() error {
	if r.User != nil || r.Memory > 0 || r.Processes > 0 {
		return errors.New("this needs Linux, and the system is " + runtime.GOOS)
	}
	return nil
}

func (a *reservation) take(*Restrictions) error { return nil }
func (a *reservation) removeGroups()            {}

// Exceeded returns 0: trees have no limits here.
func (t *Tree) Exceeded() Resource { return 0 }

// Access returns an error if the file does not exist. Programs have no other users here.
func (*User) Access(path string, _ os.FileMode) error {
	_, err := os.Stat(path)
	return err
}
