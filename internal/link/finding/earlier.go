package finding

import (
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// Registrars of 0.6.0 send only texts, and drop the findings of another registrar when they pass on its checkup. This
// file reads such texts. It can go when 0.6.0 is no longer the previous release.

// A wording is how the texts with one code read. The named groups of its pattern are the fields.
type wording struct {
	code    Code
	pattern *regexp.Regexp
}

// wordings are tried in their order.
var wordings = sync.OnceValue(func() []wording {
	const (
		other      = `(?P<subject>registrar (?P<name>\S+))`
		port       = `^registrar (?P<name>\S+) does not answer at `
		ifGone     = `(?:.*(?P<gone>if they are gone for good.*))?`
		diskErrors = `input/output error|read-only file system|no space left on device|dis[ck] quota exceeded|` +
			`no such device(?: or address)?|stale (?:NFS )?file handle|transport endpoint is not connected`
	)
	w := func(code Code, pattern string) wording { return wording{code, regexp.MustCompile(pattern)} }
	return []wording{
		w(Down, `^(?P<subject>registrar (?P<name>\S+) at (?P<addr>\S+)) answers neither(?:.*(?P<gone>if \S+ is gone for good.*))?`),
		w(Split, `^split: (?:.* that of registrar (?P<names>.*), so\b)?`),
		w(RoutePort, port+`(?P<subject>\S+ \(TCP, links.*\)):`),
		w(GossipPort, port+`(?P<subject>\S+ \(\w+, gossip\)):`),
		w(OtherPort, port+`(?P<subject>\S+ \(.*\)):`),
		w(NoMajority, `the history has no majority(?:: only (?P<alive>\d+) of (?P<all>\d+))?`+ifGone),
		w(Database, `(?s)^(?P<cause>.*); the history, keys and the queue wait for it`),
		w(Database, `(?s)^(?P<cause>.*the update of its tables waits for .*?)(?:; until then, this registrar is not ready)?$`),
		w(OldTables, `^the registrar has not yet updated the tables`),
		w(UnknownLeader, other+` dispatches its queue, and this registrar does not know it`),
		w(Disk, `^(?P<subject>registrar \S+) cannot serve: (?:its disk has failed: (?P<cause>.*)|its disk )`),
		w(File, `: (?P<cause>`+diskErrors+`)$`),
		w(Unwritten, `(?s)^the history cannot be written(?:.*: (?P<cause>.*))?`),
		w(CannotWrite, `it cannot write its history`),
		w(Behind, `^the history of `+other+` is behind`),
		w(CannotServe, `cannot serve: it (?:shares its history with no majority|reaches no registrar)`),
		w(WithoutDatabase, `cannot serve: it cannot use the database`),
		w(CutLink, `cannot serve: its (?:link to|NATS server is not linked)`),
		w(Isolated, `^isolated: it sees \d`),
		w(FewRegistrars, `^it sees only \d`),
		w(FewVoters, `^(?P<alive>\d+) of (?P<all>\d+) voters are alive.*?; (?P<restart>start .* or a replacement .*?)(?:; (?P<gone>if they are gone for good.*))?$`),
		w(FewVoters, `^(?P<alive>\d+) of (?P<all>\d+) voters are alive`+ifGone),
		w(NoVote, `^`+other+` does not vote: its NATS`),
		w(SilentCopy, `^`+other+` has a copy of the history, and does not answer`),
		w(Clock, `^the clock of (?P<subject>registrar \S+) is`),
		w(MassFailure, `^mass failure`),
		w(NoNATS, `^(?P<subject>node .+) runs, but does not reach NATS`),
		w(OldNode, `^(?P<subject>node .+) is of a release before`),
	}
})

// OfEarlier returns the findings in texts that have come without any. The history and the voters join several in one
// text.
func OfEarlier(texts ...string) (all []Finding) {
	for _, joined := range texts {
		separator := "; also, "
		if strings.Contains(joined, " does not vote: ") || strings.Contains(joined, " voters are alive") {
			separator = ". "
		}
		for text := range strings.SplitSeq(joined, separator) {
			all = append(all, parse(text))
		}
	}
	return all
}

func parse(text string) Finding {
	for _, w := range wordings() {
		if match := w.pattern.FindStringSubmatch(text); match != nil {
			groups := make(map[string]string)
			for i, name := range w.pattern.SubexpNames() {
				groups[name] = match[i]
			}
			return fromGroups(w.code, text, groups)
		}
	}
	return Finding{Text: text}
}

func fromGroups(code Code, text string, groups map[string]string) Finding {
	f := Finding{Code: code, Text: text, Subject: groups["subject"], Cause: groups["cause"], Restart: groups["restart"], IfGone: groups["gone"]}
	f.Host, _, _ = net.SplitHostPort(groups["addr"]) // Without an address, there is no host.
	for _, list := range []string{groups["name"], groups["names"]} {
		for member := range strings.SplitSeq(list, ", ") {
			if name, _, _ := strings.Cut(member, " at "); name != "" {
				f.Registrars = append(f.Registrars, name)
			}
		}
	}
	if all, err := strconv.Atoi(groups["all"]); err == nil {
		alive, _ := strconv.Atoi(groups["alive"]) // The pattern has both numbers, or neither.
		f.Missing = max(1, all-alive)
	}
	return f
}
