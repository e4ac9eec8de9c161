// Package provenance tells on which machine, boot and disk a file is. That shows whether its author has died, and whether
// a machine is a clone of another.
package provenance

import "slices"

// A Fate is what a file proves about the instance that has written it.
type Fate uint8

// The fates.
const (
	Unknown  Fate = iota // It may be alive: the file is a copy, or is from another machine.
	Crashed              // Its process has ended. Those that it has started may be left.
	Rebooted             // Its machine has restarted, unless this is a clone of which nothing differs.
	Exited               // It has stopped in order, with all of its work.
)

// A Machine has what tells one machine, and one boot of it, from others. A field is empty if the system does not say.
type Machine struct {
	Boot  string   `cbor:"1,keyasint,omitempty"`
	ID    string   `cbor:"2,keyasint,omitempty"` // Of the installed system. A clone of the disk has it, too.
	Name  string   `cbor:"3,keyasint,omitempty"` // Empty in a container, whose name says nothing about its machine.
	Board string   `cbor:"4,keyasint,omitempty"` // The id from the firmware or the hypervisor.
	Cards []string `cbor:"5,keyasint,omitempty"` // The built-in addresses of network cards.
	Disks []string `cbor:"6,keyasint,omitempty"` // The serial numbers of disks.
}

// A Provenance says where a file was written or found.
type Provenance struct {
	Machine  Machine `cbor:"1,keyasint"`
	File     string  `cbor:"2,keyasint,omitempty"` // It tells the file from copies on the same file system.
	Device   uint64  `cbor:"3,keyasint,omitempty"` // Of the file system. It may change with each boot.
	IsLocal  bool    `cbor:"4,keyasint,omitempty"` // No two machines can use that file system at once.
	HasLocks bool    `cbor:"5,keyasint,omitempty"`
}

// FateOf decides what became of the process that wrote a file, which is now unlocked. That author holds a lock on the
// file for as long as it lives. FateOf compares where the file was written with where it is now. A copy proves nothing,
// because the author may still hold the original. Within one boot, the free lock proves a crash. Another boot of the
// same machine proves a reboot. An id that is unknown on either side is neither equal nor different.
func FateOf(was, now Provenance) Fate {
	isSameBoot := equal(was.Machine.Boot, now.Machine.Boot)
	// A live author's lock would be visible only on the same file system, and if locking worked for both sides.
	wouldBeLocked := was.Device == now.Device && was.HasLocks && now.HasLocks
	switch {
	case !equal(was.File, now.File):
		return Unknown
	case isSameBoot && wouldBeLocked:
		return Crashed
	// IsLocal says that only one machine at a time can use the file system, which is evidence for the same machine.
	case differ(was.Machine.Boot, now.Machine.Boot) && isSameMachine(was.Machine, now.Machine, was.IsLocal && now.IsLocal):
		return Rebooted
	}
	return Unknown
}

// isSameMachine reports whether a and b describe the same machine. Any conflict in hardware or system id rules that
// out. Matching hardware and shareLocalDisk, which says that the file is on a disk that only one machine can mount, are
// each evidence. Both together suffice even if the host was renamed, and one suffices unless the names differ. With
// neither, the host name and the system id must both match. An id that is unknown on either side is neither a match nor
// a conflict.
func isSameMachine(a, b Machine, shareLocalDisk bool) bool {
	// Board is the id from the firmware, Cards has the addresses of network cards, and Disks has serial numbers. Disks
	// serve only to tell machines apart, such as a clone from its original.
	isOtherHardware := differ(a.Board, b.Board) || areDisjoint(a.Cards, b.Cards) || areDisjoint(a.Disks, b.Disks)
	if isOtherHardware || differ(a.ID, b.ID) {
		return false
	}
	if equal(a.Board, b.Board) || overlap(a.Cards, b.Cards) {
		return shareLocalDisk || !differ(a.Name, b.Name)
	}
	if shareLocalDisk {
		return !differ(a.Name, b.Name)
	}
	return equal(a.Name, b.Name) && equal(a.ID, b.ID)
}

// These four report false if either side is not known.

func equal(a, b string) bool  { return a != "" && a == b }
func differ(a, b string) bool { return a != "" && b != "" && a != b }

func areDisjoint(a, b []string) bool { return len(a) > 0 && len(b) > 0 && !overlap(a, b) }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
