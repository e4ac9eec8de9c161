//go:build !linux && !darwin

package notes

import "os"

// On these systems, a file proves only its ends and an orderly stop.

func thisMachine() machine          { return machine{} }
func locate(*os.File, string) place { return place{} }
func reserve(*os.File, int64)       {}
