package registrar

import (
	"slices"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// This file sorts the findings of one registrar into causes and effects.

// causesOf has, for the code of a finding, the codes of which it is only an effect.
var causesOf = map[finding.Code][]finding.Code{
	finding.RoutePort:       {finding.Split},
	finding.CutLink:         {finding.Split, finding.RoutePort},
	finding.Isolated:        {finding.Down, finding.GossipPort},
	finding.FewRegistrars:   {finding.Down, finding.GossipPort},
	finding.FewVoters:       {finding.Down, finding.GossipPort},
	finding.NoVote:          {finding.Down, finding.Split},
	finding.SilentCopy:      {finding.Down, finding.Split},
	finding.NoMajority:      {finding.Split, finding.Disk},
	finding.File:            {finding.Disk},
	finding.Unwritten:       {finding.Disk},
	finding.CannotWrite:     {finding.Disk, finding.File, finding.Unwritten},
	finding.OldTables:       {finding.Database},
	finding.UnknownLeader:   {finding.Down},
	finding.WithoutDatabase: {finding.Database},
	finding.WithoutVoter:    {finding.Database},
	finding.CannotServe:     {finding.NoMajority, finding.Database, finding.Split},
	finding.NoQueue: {
		finding.NoMajority, finding.Database, finding.CannotServe, finding.Split, finding.Isolated, finding.Disk, finding.File, finding.Unwritten,
	},
}

func isDown(f finding.Finding) bool { return f.Code == finding.Down }

// faultsFirst moves the warnings among found to the end.
func faultsFirst(found []finding.Finding) (faults []finding.Finding) {
	var warnings []finding.Finding
	for _, f := range found {
		if f.IsWarning {
			warnings = append(warnings, f)
		} else {
			faults = append(faults, f)
		}
	}
	return append(faults, warnings...)
}

// isEffectOf reports whether other explains f. A warning explains nothing, and the trouble of one registrar does not
// explain that of another.
func isEffectOf(f, other finding.Finding) bool {
	isSameSubject := len(f.Registrars) == 0 || shareRegistrar(f, other)
	return !other.IsWarning && isSameSubject && slices.Contains(causesOf[f.Code], other.Code)
}

// shareRegistrar reports whether a and b are about the same registrar.
func shareRegistrar(a, b finding.Finding) bool {
	return slices.ContainsFunc(a.Registrars, func(name string) bool { return slices.Contains(b.Registrars, name) })
}

// isMajorityLostTo reports whether f is about a lost majority, and found says of each missing registrar that it is down.
func isMajorityLostTo(f finding.Finding, found []finding.Finding) bool {
	down := slices.DeleteFunc(slices.Clone(found), func(o finding.Finding) bool { return !isDown(o) })
	return f.Code == finding.NoMajority && f.Missing > 0 && len(down) >= f.Missing
}

// isExplainedBy reports whether f is only an effect of found. Missing voters are that only if each has a finding.
func isExplainedBy(f finding.Finding, found []finding.Finding) bool {
	causes := slices.DeleteFunc(slices.Clone(found), func(other finding.Finding) bool { return !isEffectOf(f, other) })
	if f.Code != finding.FewVoters {
		return len(causes) > 0 || isMajorityLostTo(f, found)
	}
	names := make(map[string]bool)
	for _, other := range causes {
		for _, name := range other.Registrars {
			names[name] = true
		}
	}
	return len(names) >= max(1, f.Missing)
}

// areAlike reports whether a and b may be printed as one. Each registrar may have its own trouble with its disk or with
// the database. The errors of a database have ports and processes, so they may differ in their numbers.
func areAlike(a, b finding.Finding) bool {
	switch {
	case a.Code != b.Code || a.IsWarning != b.IsWarning:
		return false
	case a.Code == "":
		return a.Text == b.Text
	case a.Code == finding.Database:
		return slices.Equal(strings.FieldsFunc(a.Cause, unicode.IsDigit), strings.FieldsFunc(b.Cause, unicode.IsDigit))
	}
	return a.Cause == b.Cause
}

// withoutEffects returns the findings of one registrar that no other explains.
func withoutEffects(found []finding.Finding) []finding.Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f finding.Finding) bool { return isExplainedBy(f, found) })
}

// adviceOfEffects returns what only the effects among found say about registrars that are down: whether they have cost
// the majority, how to start them, and what to do if they stay down.
func adviceOfEffects(found []finding.Finding) (advice string) {
	if slices.ContainsFunc(found, func(f finding.Finding) bool { return isMajorityLostTo(f, found) }) {
		advice = "; so the history has no majority"
	}
	if i := slices.IndexFunc(found, func(f finding.Finding) bool { return f.Restart != "" && isExplainedBy(f, found) }); i >= 0 {
		advice += "; " + found[i].Restart
	}
	hasIfGone := func(f finding.Finding) bool { return f.IfGone != "" }
	if i := slices.IndexFunc(found, hasIfGone); i >= 0 && !slices.ContainsFunc(withoutEffects(found), hasIfGone) {
		advice += "; " + found[i].IfGone
	}
	return advice
}

// withPortsAtSplit turns the closed gossip ports of registrars beyond a split into further subjects of that split. A cut
// link causes both, but a firewall must open each port.
func withPortsAtSplit(found []finding.Finding) []finding.Finding {
	i := slices.IndexFunc(found, func(f finding.Finding) bool { return f.Code == finding.Split })
	if i < 0 {
		return found
	}
	var others, ports []finding.Finding
	for _, f := range found {
		if split := found[i]; f.Code == finding.GossipPort && shareRegistrar(f, split) {
			split.Subject = f.Subject
			ports = append(ports, split)
		} else {
			others = append(others, f)
		}
	}
	return append(others, ports...)
}
