//go:build !linux && !darwin

package notes

import (
	"os"
	"time"
)

// On these systems, a file proves only its ends and an orderly stop.

// thisMachine returns no ids of the machine and its boot, so no file proves a crash or a reboot.
func thisMachine() machine { return machine{} }

// locate returns nothing that would tell a file from a copy of it.
func locate(*os.File, string) provenance { return provenance{} }

// reserve does nothing here. On Linux, it sets aside room, so that notes can still be written when the disk is full.
func reserve(*os.File, int64) {}

// birthOf returns zero here. On Linux, it returns when a file was made on its disk.
func birthOf(string) time.Time { return time.Time{} }
