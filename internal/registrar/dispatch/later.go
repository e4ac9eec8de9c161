package dispatch

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has the runs whose options only later releases know (Q36). The store has such a run after the servers have
// gone back to this release.

// needsLaterRelease reports whether this dispatcher does not know all options of w.
func needsLaterRelease(w *queue.Waiting) bool { return !release.Meets(release.Version, w.MinRelease) }

// checkServers refuses a new run or schedule unless all servers know its options. Any of them may store it, or become
// the dispatcher.
func (c *Config) checkServers(w *queue.Waiting) (refused queue.Answer) {
	if w.MinRelease == "" {
		return refused
	}
	versions := map[string]string{c.Name: release.Version}
	if c.Versions != nil {
		maps.Copy(versions, c.Versions())
	}
	for _, server := range slices.Sorted(maps.Keys(versions)) {
		if version := versions[server]; !release.Meets(version, w.MinRelease) {
			return refusal(queue.Invalid, "an option of the run needs release %.40s on all servers, but the release of %s is %s; upgrade the servers, or leave out the option",
				w.MinRelease, server, release.Describe(version))
		}
	}
	return refused
}

// waitForRelease returns the explanation for users that a run needs a later release. To them, nothing takes the run.
func waitForRelease(w *queue.Waiting) *journal.Wait {
	text := fmt.Sprintf("an option of it needs servers of release %.40s or later; upgrade them, or cancel it", w.MinRelease)
	return &journal.Wait{Cause: journal.WaitNoPool, Text: text}
}
