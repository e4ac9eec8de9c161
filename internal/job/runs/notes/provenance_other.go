//go:build !linux && !darwin

package notes

import "os"

// On these systems, a file proves only its ends and an orderly stop.

func thisMachine() machine               { return machine{} }
func locate(*os.File, string) provenance { return provenance{} }
func reserve(*os.File, int64)            {}
