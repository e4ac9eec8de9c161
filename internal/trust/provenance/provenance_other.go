//go:build !linux && !darwin

package provenance

import (
	"os"
	"time"
)

// On these systems, a file proves only its ends and an orderly stop.

// ThisMachine returns no ids of the machine and its boot, so no file proves a crash or a reboot.
func ThisMachine() Machine { return Machine{} }

// Locate returns nothing that would tell a file from a copy of it.
func Locate(*os.File, string) Provenance { return Provenance{} }

// birthOf returns zero here. On Linux, it returns when a file was made on its disk.
func birthOf(string) time.Time { return time.Time{} }
