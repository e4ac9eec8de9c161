package release

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Protocol names all that our processes say to each other. Processes with the same number work together, whatever their
// versions, so within a number messages only gain keys. A process with another number is refused, and no code adapts to it.
//
// It is the version of each wire format: of the registry, events, leases, the queue, Raft and links between nodes.
const Protocol = 5

// firstProtocol is the first number. Up to 0.7.0, each wire format had a lower version of its own.
const firstProtocol = 5

// A Build is what a process says about its release. The zero Build is that of a process which says nothing.
type Build struct {
	Protocol int
	Version  string // It is empty if unknown.
}

// Own returns the Build of this source.
func Own() Build { return Build{Protocol, Version} }

// maxVersion limits the bytes of a version that another process has reported.
const maxVersion = 32

// Word returns b as a text without spaces. Its form must never change, because processes of all protocols read it.
func (b Build) Word() string { return strconv.Itoa(b.Protocol) + "/" + b.Version }

// ParseBuild is the reverse of [Build.Word]. It returns the zero Build for any other text.
func ParseBuild(word string) Build {
	digits, version, hasVersion := strings.Cut(word, "/")
	protocol, err := strconv.Atoi(digits)
	if err != nil || !hasVersion || len(version) > maxVersion {
		return Build{}
	}
	return Build{protocol, version}
}

// String describes b for people.
func (b Build) String() string {
	switch {
	case b.Protocol < firstProtocol:
		return "Tandem " + cmp.Or(b.Version, "0.7.0 or earlier")
	case b.Version == "":
		return fmt.Sprintf("Tandem with protocol %d", b.Protocol)
	}
	return fmt.Sprintf("Tandem %s (protocol %d)", b.Version, b.Protocol)
}

// Check returns a [*MismatchError] unless a process with b can work with this one. other and self name the two for people,
// like "node a" and "this server".
func (b Build) Check(other, self string) error {
	if b.Protocol == Protocol {
		return nil
	}
	return &MismatchError{b, other, self}
}

// A MismatchError says that another process has another protocol than this one.
type MismatchError struct {
	Theirs      Build
	Other, Self string
}

// IsAhead reports whether the other process has the higher number.
func (m *MismatchError) IsAhead() bool { return m.Theirs.Protocol > Protocol }

// Error names both releases, and the process to update.
func (m *MismatchError) Error() string {
	behind := m.Other
	if m.IsAhead() {
		behind = m.Self
	}
	return fmt.Sprintf("%s runs %v, which does not work with the %v of %s: stop and update %s; see docs/upgrades.md", m.Other, m.Theirs, Own(), m.Self, behind)
}
