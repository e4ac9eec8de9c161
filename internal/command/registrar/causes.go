package registrar

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// This file reduces what all registrars have found to its causes, so that check prints each once. It goes by the texts,
// which registrars of the previous release send, too. A text that no pattern matches is a cause of its own.

// maxSubjects is how many further nodes, registrars or ports a cause names.
const maxSubjects = 8

// A findingKind describes findings that say the same, apart from their subjects and numbers.
type findingKind struct {
	name    string
	pattern *regexp.Regexp // Its group, if it has one, is the subject.
	causes  []string       // The kinds of which it is only an effect.
}

const (
	kindDown       = "down" // Another registrar is down.
	kindDatabase   = "database"
	kindNoMajority = "no majority"
)

var findingKinds = sync.OnceValue(func() []findingKind {
	kind := func(name, pattern string, causes ...string) findingKind {
		return findingKind{name, regexp.MustCompile(pattern), causes}
	}
	return []findingKind{
		kind(kindDown, `^(registrar \S+ at \S+) answers neither`),
		kind("split", `^split: `),
		kind("route port", `^registrar \S+ does not answer at (\S+ \(TCP, links.*\)):`, "split"),
		kind("gossip port", `^registrar \S+ does not answer at (\S+ \(\w+, gossip\)):`),
		kind("port", `^registrar \S+ does not answer at (\S+ \(.*\)):`),
		kind(kindNoMajority, `the history has no majority`),
		kind(kindDatabase, `the history, keys and the queue wait for it`),
		kind("no queue", `^no registrar serves the queue`, kindNoMajority, kindDatabase, "cannot serve"),
		kind("cannot serve", `cannot serve: it (?:shares its history with no majority|reaches no registrar)`, kindNoMajority, kindDatabase),
		kind("without database", `cannot serve: it cannot use the database`, kindDatabase),
		kind("cut link", `cannot serve: its (?:link to|NATS server is not linked)`, "split"),
		kind("few registrars", `^(?:it sees only|isolated: it sees) \d`, kindDown, "gossip port"),
		kind("few voters", `^\d+ of \d+ voters are alive`, kindDown, "gossip port"),
		kind("no vote", `^(registrar \S+) does not vote: its NATS`, kindDown, "split"),
		kind("silent copy", `^(registrar \S+) has a copy of the history, and does not answer`, kindDown, "split"),
		kind("clock", `^the clock of (registrar \S+) is`),
		kind("mass failure", `^mass failure`),
		kind("no NATS", `^(node .+) runs, but does not reach NATS`),
		kind("old node", `^(node .+) is of a release before`),
		kind("silent node", `^(node .+?) is silent: `),
	}
})

// A finding is one problem that one registrar has reported.
type finding struct {
	text      string
	kind      findingKind // For an unknown text, the name is that text.
	subject   string
	isWarning bool
}

// parseFindings returns the findings in texts. The history and the voters join several in one text.
func parseFindings(texts []string, isWarning bool) (all []finding) {
	for _, joined := range texts {
		separator := "; also, "
		if strings.Contains(joined, " does not vote: ") || strings.Contains(joined, " voters are alive") {
			separator = ". "
		}
		for text := range strings.SplitSeq(joined, separator) {
			f := finding{text: text, kind: findingKind{name: text}, isWarning: isWarning}
			for _, kind := range findingKinds() {
				if match := kind.pattern.FindStringSubmatch(text); match != nil {
					f.kind, f.subject = kind, strings.Join(match[1:], "")
					break
				}
			}
			all = append(all, f)
		}
	}
	return all
}

// isEffectOf reports whether other explains f. A warning explains nothing, and the trouble of one registrar does not
// explain that of another.
func (f finding) isEffectOf(other finding) bool {
	subject := registrarIn(f.subject)
	words := strings.Fields(strings.ReplaceAll(other.text, ",", " "))
	isSameSubject := subject == "" || slices.Contains(words, subject)
	return !other.isWarning && isSameSubject && slices.Contains(f.kind.causes, other.kind.name)
}

// isExplainedBy reports whether f is only an effect of found. Missing voters are that only if each has a finding.
func (f finding) isExplainedBy(found []finding) bool {
	var alive, voters int
	if _, err := fmt.Sscanf(f.text, "%d of %d voters", &alive, &voters); err != nil {
		return slices.ContainsFunc(found, f.isEffectOf)
	}
	var names []string
	for _, other := range found {
		if f.isEffectOf(other) {
			names = appendNew(names, registrarIn(other.text))
		}
	}
	return len(names) >= max(1, voters-alive)
}

// registrarIn returns the name or address with which text begins.
func registrarIn(text string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(text, "registrar "), " ")
	return name
}

// isLike reports whether f and other may be printed as one. Each registrar may have its own trouble with the database, so
// such texts may differ only in their numbers.
func (f finding) isLike(other finding) bool {
	if f.kind.name != other.kind.name || f.isWarning != other.isWarning {
		return false
	}
	return f.kind.name != kindDatabase || slices.Equal(strings.FieldsFunc(f.text, unicode.IsDigit), strings.FieldsFunc(other.text, unicode.IsDigit))
}

// hasAdvice reports whether f says what to do about registrars that stay down.
func (f finding) hasAdvice() bool { return strings.Contains(f.text, " gone for good") }

// withoutEffects returns the findings of one registrar that no other explains. If only an effect says what to do about
// registrars that stay down, their finding gets that advice.
func withoutEffects(found []finding) []finding {
	const mark = "if they are gone for good"
	kept := slices.DeleteFunc(slices.Clone(found), func(f finding) bool { return f.isExplainedBy(found) })
	from := slices.IndexFunc(found, func(f finding) bool { return strings.Contains(f.text, mark) })
	to := slices.IndexFunc(kept, func(f finding) bool { return f.kind.name == kindDown })
	if from >= 0 && to >= 0 && !slices.ContainsFunc(kept, finding.hasAdvice) {
		_, advice, _ := strings.Cut(found[from].text, mark)
		kept[to].text += "; " + mark + advice
	}
	return kept
}

// A cause is a finding, together with all others of its kind.
type cause struct {
	finding
	subjects []string // That of the finding comes first.
	rows     []int    // The indexes of the registrars that have reported it.
}

// causes returns the findings of all registrars without their effects, and those of one kind as one.
func (c checkResult) causes() (all []*cause) {
	for row, s := range c.Registrars {
		for _, f := range withoutEffects(s.found) {
			i := slices.IndexFunc(all, func(known *cause) bool { return known.isLike(f) })
			if i < 0 {
				i, all = len(all), append(all, &cause{finding: f})
			}
			if f.kind.name == kindNoMajority && f.hasAdvice() && !all[i].hasAdvice() {
				all[i].text = f.text
			}
			all[i].subjects = appendNew(all[i].subjects, f.subject)
			all[i].rows = appendNew(all[i].rows, row)
		}
	}
	return all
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
	text := one.text
	if one.isWarning {
		text = "warning: " + text
	}
	if more := one.subjects[1:]; len(more) > 0 {
		text += "; likewise " + strings.Join(more[:min(len(more), maxSubjects)], ", ")
		if len(more) > maxSubjects {
			text += fmt.Sprintf(" and %d more", len(more)-maxSubjects)
		}
	}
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
	namesHost := func(subject string) bool { return strings.Contains(subject, " at "+net.JoinHostPort(host, "")) }
	return one.kind.name == kindDown && slices.ContainsFunc(one.subjects, namesHost) && !slices.ContainsFunc(c.Registrars, answers)
}

// hostOfURL returns the host in addr without its port, or "" if addr is no URL.
func hostOfURL(addr string) string {
	u, err := url.Parse(addr)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
