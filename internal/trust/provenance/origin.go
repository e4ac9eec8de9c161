package provenance

import (
	"os"
	"path/filepath"
)

// An Origin says on which machine and disk a file was seen. It can be stored as JSON.
type Origin struct {
	Provenance Provenance `json:"provenance"`
	Host       string     `json:"host"` // Also in a container.
	Name       string     `json:"name"` // What the machine calls itself in its cluster.
}

// OriginOf returns the origin of the file at path, on the machine with that name. It fails if the file is read-only.
func OriginOf(path, name string) (Origin, error) {
	// Containers share the files of their image, until they open them for writing.
	disk, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return Origin{}, err
	}
	defer disk.Close()
	o := Origin{Provenance: Locate(disk, filepath.Dir(path)), Name: name}
	o.Provenance.Machine = ThisMachine()
	o.Host, _ = os.Hostname() // Without one, the rest must do.
	return o, nil
}

// IsCloneOf reports whether the file of was is now on another machine. A new name alone does not show that, and neither
// does a copy of the file alone, such as a restored backup.
func (o Origin) IsCloneOf(was Origin) bool {
	p, q := was.Provenance, o.Provenance
	a, b := p.Machine, q.Machine
	hasOtherParts := areDisjoint(a.Cards, b.Cards) || areDisjoint(a.Disks, b.Disks)
	isOtherHardware := differ(a.Board, b.Board) || hasOtherParts && !equal(a.Board, b.Board)
	isRenamed := differ(was.Host, o.Host) || differ(was.Name, o.Name)
	switch {
	case !q.IsLocal: // Several machines may use the very same file.
		return false
	case differ(p.File, q.File):
		return isRenamed || isOtherHardware || differ(a.ID, b.ID)
	case equal(a.Boot, b.Boot) && p.Device == q.Device: // It is the very same file.
		return false
	case a.Name == "" || b.Name == "": // A container has the id of its image, and its volume may follow it to another host.
		return isRenamed && isOtherHardware
	case equal(a.Boot, b.Boot) && isRenamed: // It is on a second disk of one system.
		return true
	}
	return isOtherHardware || differ(a.ID, b.ID) // A clone of a whole disk has the same inodes.
}

// IsOtherBootThan reports whether a system has booted with the local disk of was, or with a copy of it. Containers do not
// count, because those that share a volume may each have an id of the boot.
func (o Origin) IsOtherBootThan(was Origin) bool {
	a, b := was.Provenance.Machine, o.Provenance.Machine
	isContainer := a.Name == "" || b.Name == ""
	return o.Provenance.IsLocal && !isContainer && differ(a.Boot, b.Boot)
}

// IsNewerThan reports whether the file at path was written before it came to this disk, or before this machine got its id.
// That hints at a clone if no earlier origin is known.
func (o Origin) IsNewerThan(path string) bool {
	file, err := os.Stat(path)
	if err != nil || !o.Provenance.IsLocal {
		return false
	}
	id, err := os.Stat("/etc/machine-id")
	isContainer := o.Provenance.Machine.Name == ""
	hasNewerID := err == nil && !isContainer && id.ModTime().After(file.ModTime())
	return hasNewerID || birthOf(path).After(file.ModTime())
}
