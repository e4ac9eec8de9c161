package registrar

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// This file reduces what all registrars have found to its causes, so that check prints each once.

// maxSubjects is how many further nodes, registrars or ports a cause names.
const maxSubjects = 8

// A cause is a finding, together with all others that are like it.
type cause struct {
	finding.Finding
	advice   string   // Taken from its effects, and printed after its subjects.
	subjects []string // That of the finding comes first.
	hosts    []string // Those of the subjects.
	rows     []int    // The indexes of the registrars that have reported it.
}

// causes returns the findings of all registrars without their effects, and those that are alike as one.
func (c checkResult) causes() (all []*cause) {
	for row, s := range c.Registrars {
		kept := withPortsAtSplit(withoutEffects(s.found))
		firstDown := slices.IndexFunc(kept, isDown)
		for k, f := range kept {
			if c.explainerOf(f, s) != "" {
				continue
			}
			i := slices.IndexFunc(all, func(known *cause) bool { return areAlike(known.Finding, f) })
			if i < 0 {
				i, all = len(all), append(all, &cause{Finding: f})
			}
			if f.Code == finding.NoMajority && f.IfGone != "" && all[i].IfGone == "" {
				all[i].Finding = f
			}
			if k == firstDown {
				all[i].advice = cmp.Or(all[i].advice, adviceOfEffects(s.found))
			}
			all[i].subjects = appendNew(all[i].subjects, f.Subject)
			all[i].hosts = appendNew(all[i].hosts, f.Host)
			all[i].rows = appendNew(all[i].rows, row)
		}
	}
	return all
}

// explainerOf returns the name of the registrar that f is about, if its own findings explain why reporter has found f.
// Otherwise it returns "". A bad disk leaves a history behind, and a registrar that is cut off takes the others for dead.
func (c checkResult) explainerOf(f finding.Finding, reporter registrarHealth) string {
	i := slices.IndexFunc(c.Registrars, func(s registrarHealth) bool { return slices.Contains(f.Registrars, s.Name) })
	if i < 0 {
		return ""
	}
	name, theirs := c.Registrars[i].Name, c.Registrars[i].found
	if f.Code == finding.Behind && hasCode(theirs, finding.Disk, finding.File, finding.Unwritten) {
		return name
	}
	missesReporter := func(o finding.Finding) bool { return isDown(o) && slices.Contains(o.Registrars, reporter.Name) }
	isCutOff := hasCode(reporter.found, finding.Isolated) && !hasCode(theirs, finding.Isolated)
	if isDown(f) && isCutOff && slices.ContainsFunc(theirs, missesReporter) {
		return name
	}
	return ""
}

// hasCode reports whether one of found has one of the codes.
func hasCode(found []finding.Finding, codes ...finding.Code) bool {
	return slices.ContainsFunc(found, func(f finding.Finding) bool { return slices.Contains(codes, f.Code) })
}

// appendNew appends v unless all has it.
func appendNew[T comparable](all []T, v T) []T {
	if slices.Contains(all, v) {
		return all
	}
	return append(all, v)
}

// describe returns the text of one, with its further subjects and the further registrars that have reported it.
func (c checkResult) describe(one *cause) string {
	text := one.Text
	if one.IsWarning {
		text = "warning: " + text
	}
	if more := one.subjects[1:]; len(more) > 0 {
		text += "; likewise " + strings.Join(more[:min(len(more), maxSubjects)], ", ")
		if len(more) > maxSubjects {
			text += fmt.Sprintf(" and %d more", len(more)-maxSubjects)
		}
	}
	text += one.advice
	var names []string
	for _, row := range one.rows[1:] {
		names = append(names, c.Registrars[row].label())
	}
	if len(names) > 0 {
		text += "; also found by " + strings.Join(names, ", ")
	}
	return text
}

// label returns the name of the registrar, or its address if it has not answered.
func (s *registrarHealth) label() string { return cmp.Or(s.Name, s.Addr) }

// whys returns what to print for each registrar. A cause stands at the first one that has reported it, and the others
// refer to that one.
func (c checkResult) whys() []string {
	causes, whys := c.causes(), make([]string, len(c.Registrars))
	for row, s := range c.Registrars {
		var texts, references []string
		for _, one := range causes {
			if first := one.rows[0]; first == row {
				texts = append(texts, c.describe(one))
			} else if slices.Contains(one.rows, row) || c.isDownAt(one, s.Addr) {
				references = appendNew(references, "see "+c.Registrars[first].label())
			}
		}
		for _, f := range s.found {
			if name := c.explainerOf(f, s); name != "" {
				references = appendNew(references, "see "+name)
			}
		}
		whys[row] = strings.Join(append(texts, references...), "; ")
		if whys[row] == "" && len(s.found) == 0 { // It could not be asked.
			whys[row] = s.Reason
		}
	}
	return whys
}

// isDownAt reports whether one says that the registrar with the URL addr is down. The finding has another port, so that
// is certain only if no registrar answers on the same host.
func (c checkResult) isDownAt(one *cause, addr string) bool {
	host := hostOfURL(addr)
	answers := func(s registrarHealth) bool { return s.Name != "" && hostOfURL(s.Addr) == host }
	return isDown(one.Finding) && slices.Contains(one.hosts, host) && !slices.ContainsFunc(c.Registrars, answers)
}

// hostOfURL returns the host in addr without its port, or "" if addr is no URL.
func hostOfURL(addr string) string {
	u, err := url.Parse(addr)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
