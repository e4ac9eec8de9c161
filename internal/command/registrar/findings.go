package registrar

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// This file sorts the findings of one registrar into causes and effects. It goes by the texts, which registrars of the
// previous release send, too. A text that no pattern matches is a cause of its own.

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
	kindSplit      = "split"
	kindGossipPort = "gossip port"
	kindIsolated   = "isolated"
	kindDisk       = "disk" // The probe of the disk fails. A lone registrar has none.
	kindFile       = "file" // A file has one of diskErrors.
	kindUnwritten  = "unwritten"
	kindBehind     = "behind"
)

// diskErrors matches the errors that all files of a disk get at once.
const diskErrors = `input/output error|read-only file system|no space left on device|dis[ck] quota exceeded|` +
	`no such device(?: or address)?|stale (?:NFS )?file handle|transport endpoint is not connected`

var findingKinds = sync.OnceValue(func() []findingKind {
	kind := func(name, pattern string, causes ...string) findingKind {
		return findingKind{name, regexp.MustCompile(pattern), causes}
	}
	return []findingKind{
		kind(kindDown, `^(registrar \S+ at \S+) answers neither`),
		kind(kindSplit, `^split: `),
		kind("route port", `^registrar \S+ does not answer at (\S+ \(TCP, links.*\)):`, kindSplit),
		kind(kindGossipPort, `^registrar \S+ does not answer at (\S+ \(\w+, gossip\)):`),
		kind("port", `^registrar \S+ does not answer at (\S+ \(.*\)):`),
		kind(kindNoMajority, `the history has no majority`, kindSplit, kindDisk),
		kind(kindDatabase, `the history, keys and the queue wait for it|the update of its tables waits for `),
		kind("old tables", `^the registrar has not yet updated the tables`, kindDatabase),
		kind("unknown leader", `(registrar \S+) dispatches its queue, and this registrar does not know it`, kindDown),
		kind(kindDisk, `^(registrar \S+) cannot serve: its disk `),
		kind(kindFile, `: (?:`+diskErrors+`)$`, kindDisk),
		kind(kindUnwritten, `^the (?:history cannot be written|disk does not keep up)`, kindDisk),
		kind("cannot write", `it cannot write its history`, kindDisk, kindFile, kindUnwritten),
		kind(kindBehind, `^the history of (registrar \S+) is behind`),
		kind("no queue", `^no registrar serves the queue`, kindNoMajority, kindDatabase, "cannot serve", kindSplit, kindIsolated, kindDisk, kindFile, kindUnwritten),
		kind("cannot serve", `cannot serve: it (?:shares its history with no majority|reaches no registrar)`, kindNoMajority, kindDatabase, kindSplit),
		kind("without database", `cannot serve: it cannot use the database`, kindDatabase),
		kind("cut link", `cannot serve: its (?:link to|NATS server is not linked)`, kindSplit, "route port"),
		kind(kindIsolated, `^isolated: it sees \d`, kindDown, kindGossipPort),
		kind("few registrars", `^it sees only \d`, kindDown, kindGossipPort),
		kind("few voters", `^\d+ of \d+ voters are alive`, kindDown, kindGossipPort),
		kind("no vote", `^(registrar \S+) does not vote: its NATS`, kindDown, kindSplit),
		kind("silent copy", `^(registrar \S+) has a copy of the history, and does not answer`, kindDown, kindSplit),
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
	advice    string // Taken from its effects, and printed after its subjects.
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
	isSameSubject := subject == "" || other.names(subject)
	return !other.isWarning && isSameSubject && slices.Contains(f.kind.causes, other.kind.name)
}

// names reports whether the text of f has that name or address as a word.
func (f finding) names(word string) bool {
	return slices.Contains(strings.Fields(strings.ReplaceAll(f.text, ",", " ")), word)
}

// isMajorityLostTo reports whether f is about a lost majority, and found says of each missing registrar that it is down.
func (f finding) isMajorityLostTo(found []finding) bool {
	var answering, size int
	_, counts, _ := strings.Cut(f.text, "has no majority: only ")
	_, err := fmt.Sscanf(counts, "%d of %d", &answering, &size)
	down := slices.DeleteFunc(slices.Clone(found), func(o finding) bool { return o.kind.name != kindDown })
	return err == nil && len(down) >= max(1, size-answering)
}

// isExplainedBy reports whether f is only an effect of found. Missing voters are that only if each has a finding.
func (f finding) isExplainedBy(found []finding) bool {
	var alive, voters int
	if _, err := fmt.Sscanf(f.text, "%d of %d voters", &alive, &voters); err != nil {
		return slices.ContainsFunc(found, f.isEffectOf) || f.isMajorityLostTo(found)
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
// such texts may differ only in their numbers. Those about disks must end with the same error.
func (f finding) isLike(other finding) bool {
	if f.kind.name != other.kind.name || f.isWarning != other.isWarning {
		return false
	}
	if slices.Contains([]string{kindDisk, kindFile, kindUnwritten}, f.kind.name) {
		return strings.HasSuffix(other.text, f.text[strings.LastIndex(f.text, ":")+1:])
	}
	return f.kind.name != kindDatabase || slices.Equal(strings.FieldsFunc(f.text, unicode.IsDigit), strings.FieldsFunc(other.text, unicode.IsDigit))
}

// hasAdvice reports whether f says what to do about registrars that stay down.
func (f finding) hasAdvice() bool { return strings.Contains(f.text, " gone for good") }

// withoutEffects returns the findings of one registrar that no other explains. If only an effect says what to do about
// registrars that stay down, their finding gets that advice. It also says if they have cost the majority.
func withoutEffects(found []finding) []finding {
	const mark = "if they are gone for good"
	kept := slices.DeleteFunc(slices.Clone(found), func(f finding) bool { return f.isExplainedBy(found) })
	from := slices.IndexFunc(found, func(f finding) bool { return strings.Contains(f.text, mark) })
	to := slices.IndexFunc(kept, func(f finding) bool { return f.kind.name == kindDown })
	if slices.ContainsFunc(found, func(f finding) bool { return f.isMajorityLostTo(found) }) {
		kept[to].advice = "; so the history has no majority"
	}
	if to >= 0 {
		restart, _, _ := strings.Cut(restartAdviceIn(found), "; "+mark)
		kept[to].advice += restart
	}
	if from >= 0 && to >= 0 && !slices.ContainsFunc(kept, finding.hasAdvice) {
		_, advice, _ := strings.Cut(found[from].text, mark)
		kept[to].advice += "; " + mark + advice
	}
	return kept
}

// restartAdviceIn returns what the effects among found say about starting or replacing a registrar, or "".
func restartAdviceIn(found []finding) string {
	for _, f := range found {
		_, advice, _ := strings.Cut(f.text, "; start ")
		if strings.Contains(advice, " or a replacement ") && f.isExplainedBy(found) {
			return "; start " + advice
		}
	}
	return ""
}

// withPortsAtSplit turns the closed gossip ports of registrars beyond a split into further subjects of that split. A cut
// link causes both, but a firewall must open each port.
func withPortsAtSplit(found []finding) []finding {
	i := slices.IndexFunc(found, func(f finding) bool { return f.kind.name == kindSplit })
	if i < 0 {
		return found
	}
	var others, ports []finding
	for _, f := range found {
		if split := found[i]; f.kind.name == kindGossipPort && split.names(registrarIn(f.text)) {
			split.subject = f.subject
			ports = append(ports, split)
		} else {
			others = append(others, f)
		}
	}
	return append(others, ports...)
}
