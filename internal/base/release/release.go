// Package release has the version of Tandem, and the number of the protocol between its processes.
package release

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Version is the version of this source. The Makefile reads it here. Files that must repeat it are listed in
// tools/checks/version_test.go.
const Version = "0.8.0"

// Describe returns the version of another process, for people. It is empty until that process has reported it.
func Describe(version string) string { return cmp.Or(version, "unknown") }

// Meets reports whether a process with this version is of the release least or a later one. An empty least is met by
// all. One of an unknown form is met by none, because only a later release can have introduced that form.
func Meets(version, least string) bool {
	if least == "" {
		return true
	}
	_, isKnown := parse(least)
	return isKnown && !isBefore(version, least)
}

// isBefore reports whether version is of an earlier release than limit, which must have a known form.
func isBefore(version, limit string) bool {
	if version == "" {
		return true
	}
	reported, ok := parse(version)
	oldest, _ := parse(limit)
	return ok && slices.Compare(reported[:], oldest[:]) < 0
}

// parse returns the major, minor and patch numbers of a version, and ignores a suffix such as "-rc.1".
func parse(version string) (numbers [3]int, ok bool) {
	if suffix := strings.IndexAny(version, "-+"); suffix >= 0 {
		version = version[:suffix]
	}
	for i := range numbers {
		part, rest, _ := strings.Cut(version, ".")
		n, err := strconv.Atoi(part)
		if err != nil {
			return numbers, false
		}
		numbers[i], version = n, rest
	}
	return numbers, true
}
