package daemon

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// This file refuses registrars of a release before release.Previous. A registrar that finds only such ones does not
// start. One that runs goes on, and does not count them for its store. Nothing can make them exit.

const (
	// meetTimeout is how long a start waits for the first answer of another registrar.
	meetTimeout = time.Second
	// versionsTimeout is how long it waits for the versions of the rest, if that one is too old.
	versionsTimeout = 3 * time.Second
	meetPoll        = 5 * time.Millisecond
	// oldEvery is how often a registrar looks for processes that are too old.
	oldEvery = time.Second
)

// refuseOldCluster returns an error if the registrar has joined a cluster whose release is too old to work with this
// one. It waits a limited time for gossip to bring the others' versions, and returns nil if ctx ends first. It must be
// called before the history is opened, so that the earlier release can still use the file.
func (r *registrar) refuseOldCluster(ctx context.Context) error {
	for begun := time.Now(); ctx.Err() == nil; {
		if isDecided, err := judgeCluster(r.discovery.Status(), r.hasSeeds(), time.Since(begun)); isDecided {
			return err
		}
		_ = sleep.For(ctx, meetPoll) // The loop notices the end of ctx.
	}
	return nil
}

// judgeCluster decides whether a starting registrar may go on, after looking for others for the time waited. Another
// registrar is recent if its release works with this one, and otherwise old. One recent registrar is enough, because
// the cluster is then already upgraded. If only old ones are known, err refuses the start. While gossip may still bring
// members or versions, the decision is put off for a limited time. hasSeeds says that this registrar was given
// addresses to join.
func judgeCluster(s discovery.Status, hasSeeds bool, waited time.Duration) (isDecided bool, err error) {
	// Ignore this registrar, and dead members whose addresses already belong to successors.
	others := slices.DeleteFunc(slices.Clone(s.Members), func(m discovery.Member) bool { return m.ID == s.ID || isReplaced(s, m) })
	firstOld := slices.IndexFunc(others, isOld)
	// A member whose version is still unknown is neither old nor recent.
	mayLearnMore := s.IsJoining || slices.ContainsFunc(others, func(m discovery.Member) bool { return !isOld(m) })
	switch {
	case slices.ContainsFunc(others, isRecent):
		return true, nil
	case firstOld < 0:
		return !mayLearnMore || waited >= meetTimeout, nil
	case mayLearnMore && waited < versionsTimeout:
		return false, nil
	case len(others) == 1 && !hasSeeds:
		// This registrar did not ask to join anyone. A stray old registrar that contacted it must not prevent its
		// restart.
		return true, nil
	}
	return true, refusalOf(others[firstOld])
}

// isOld reports whether m is known to be too old. A registrar whose state has not arrived yet is neither old nor
// recent.
func isOld(m discovery.Member) bool {
	hasReported := m.IsUnversioned || m.Version != ""
	return hasReported && release.IsTooOld(m.Version)
}

// isRecent reports whether m has reported a version that mixes with this one.
func isRecent(m discovery.Member) bool { return !release.IsTooOld(m.Version) }

func refusalOf(m discovery.Member) error {
	return release.TooOld("registrar " + m.Name + " at " + m.Addr)
}

// withoutOld returns s without the registrars whose release is too old to work with this one, whether they are alive
// (Members) or not (Missing).
func withoutOld(s discovery.Status) discovery.Status {
	all := len(s.Members) + len(s.Missing)
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), isOld)
	s.Missing = slices.DeleteFunc(slices.Clone(s.Missing), isOld)
	if rest := len(s.Members) + len(s.Missing); rest < all {
		// Known is the size of the cluster. It may not include an old registrar yet, so it is capped, where subtracting
		// could make it too small.
		s.Known = min(s.Known, rest)
	}
	return s
}

// oldRegistrars returns a finding for each live registrar whose release is too old to work with this one. It skips a
// dead member that gossip still lists although a successor has its address.
func oldRegistrars(s discovery.Status) (refusals []finding.Finding) {
	for _, m := range s.Members {
		if isOld(m) && !isReplaced(s, m) {
			refusals = append(refusals, finding.In(refusalOf(m)))
		}
	}
	return refusals
}

// versionsOf returns the version of each other registrar, by its name and address. It includes those that have vanished, because
// they may come back. The version is empty while it is unknown.
func versionsOf(s discovery.Status) map[string]string {
	versions := make(map[string]string)
	for _, m := range slices.Concat(s.Missing, s.Members) {
		if m.ID != s.ID && !isReplaced(s, m) {
			versions[m.Name+" at "+m.Addr] = m.Version
		}
	}
	return versions
}

// refusals returns a finding for each of our own processes that is too old.
func (r *registrar) refusals(s discovery.Status) []finding.Finding {
	return append(oldRegistrars(s), r.oldNodes.refusals()...)
}

// refuseOldProcesses logs the registrars and nodes whose release is too old to work with this one, and drains those
// nodes, until ctx is done. Each is logged only once while it stays.
func (r *registrar) refuseOldProcesses(ctx context.Context) {
	var logged []string
	for sleep.For(ctx, oldEvery) == nil {
		r.refuseOldNodes(ctx)
		refusals := finding.Texts(r.refusals(r.discovery.Status()))
		for _, text := range refusals {
			if !slices.Contains(logged, text) {
				// Log: Stop the registrar or node that `reason` names, and [upgrade](upgrades.md) it.
				r.cfg.Logger.Error("process of an old release refused", slog.String("reason", text))
			}
		}
		logged = refusals
	}
}
