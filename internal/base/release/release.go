// Package release has the version of Tandem.
package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Version is the version of this source. The Makefile reads it here. Files that must repeat it are listed in
// tools/checks/version_test.go.
const Version = "0.8.0"

// Describe returns the version that another process has reported, for people. Releases before 0.4.0 neither report a
// version nor pass one on.
func Describe(version string) string { return cmp.Or(version, "unknown") }

// Previous is the oldest release whose registrars, nodes and commands work with those of this source. Programs of users
// may be of any release, unless they embed a server.
const Previous = "0.6.0"

// IsTooOld reports whether a process that reports this version is of a release before [Previous]. An empty version is
// too old, because releases before 0.4.0 report none. A prerelease counts as the release that it leads to. A version of
// an unknown form is accepted, because only a later release can have introduced that form.
func IsTooOld(version string) bool { return isBefore(version, Previous) }

// firstWithServices is the release since which a user's program can keep runs, as our own nodes do. It never changes.
const firstWithServices = "0.6.0"

// HasServices reports whether the release with this version has package service. If so, nothing that a process does
// with runs proves that it is one of ours, and all that it sends about runs must be understood for good.
func HasServices(version string) bool { return !isBefore(version, firstWithServices) }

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

// Upgrade says how a cluster gets here from a release before [Previous].
const Upgrade = "upgrade through each release up to " + Previous + " first, or stop all servers and nodes and start them with the new release"

// TooOld returns the error that refuses one of our own processes, such as "node a".
func TooOld(process string) error {
	return fmt.Errorf("%s is of a release before %s, which is too old for the others: %s", process, Previous, Upgrade)
}

// A Bus carries requests to other processes.
type Bus interface {
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
}
