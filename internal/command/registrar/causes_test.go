package registrar

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestCheck_printsEachCauseOnce(t *testing.T) {
	t.Parallel()
	checkCauses(t, func(text string) string { return text }, func(a, b string) bool { return a == b })
}

// With texts in capitals, only the other fields of the findings can give the same result.
func TestCheck_readsNoTextOfAFinding(t *testing.T) {
	t.Parallel()
	checkCauses(t, strings.ToUpper, strings.EqualFold)
}

// checkCauses checks what is printed if reword is applied to the text of each finding.
func checkCauses(t *testing.T, reword func(string) string, isSame func(got, want string) bool) {
	type fields = finding.Finding
	known := make(map[string]fields)
	// as returns text, which from now on stands for a finding with those fields.
	as := func(f fields, text string) string {
		known[text] = f
		return text
	}
	findingsOf := func(texts []string) (found []finding.Finding) {
		for _, text := range texts {
			f := known[text]
			f.Text = reword(text)
			found = append(found, f)
		}
		return found
	}
	const ifGone, ifCIsGone = "if they are gone for good, run: x", "if c is gone for good, run: x"
	const advice = "; " + ifGone
	dead := func(name, host, remedy, rest string) string {
		subject := "registrar " + name + " at " + host + ":7946"
		return as(fields{Code: finding.Down, Subject: subject, Registrars: []string{name}, Host: host, IfGone: remedy}, subject+" answers neither"+rest)
	}
	downAt := func(name string) string { return dead(name, name, "", "") }
	down := dead("c", "c.example", "", " by gossip nor by NATS: start it")
	noMajority := as(fields{Code: finding.NoMajority}, "the history has no majority: start the others")
	const waits = "; the history, keys and the queue wait for it"
	const dump = `database x: the update of its tables waits for "pg_dump" in process 7`
	as(fields{Code: finding.Database, Cause: dump}, dump)
	for _, cause := range []string{"port 1 is reset", "port 22 is reset", "wrong password", "x"} {
		as(fields{Code: finding.Database, Cause: cause}, cause+waits)
	}
	copyOf := func(name string) string {
		return as(finding.About(finding.SilentCopy, name), "registrar "+name+" has a copy of the history, and does not answer")
	}
	deaf := func(i int) string {
		return as(fields{Code: finding.NoNATS, Subject: fmt.Sprint("node ", i)}, fmt.Sprintf("node %d runs, but does not reach NATS", i))
	}
	row := func(name string, warnings []string, faults ...string) registrarHealth {
		s, status := registrarHealth{Addr: "https://" + name + ".example:8400"}, httpapi.Status{Findings: finding.AsWarnings(findingsOf(warnings))}
		status.Warnings = finding.Texts(status.Findings)
		status.Name, status.Version = name, release.Version
		var queued queueState
		if i := slices.Index(faults, queue.ErrNoDispatcher.Error()); i >= 0 {
			queued = queueState{QueueError: faults[i], errorCode: finding.NoQueue}
			faults = slices.Delete(slices.Clone(faults), i, i+1)
		}
		found := findingsOf(faults)
		s.describe(status, httpapi.Reach{Problems: finding.Texts(found), Findings: found}, queued)
		return s
	}
	effects := []string{copyOf("c"), as(fields{Code: finding.FewVoters, Missing: 1}, "2 of 3 voters are alive, and names need 2")}
	const eio = "input/output error"
	failedDisk := as(fields{Code: finding.Disk, Subject: "registrar c", Cause: eio}, "registrar c cannot serve: its disk has failed: "+eio)
	hangs := as(fields{Code: finding.Disk, Subject: "registrar b"}, "registrar b cannot serve: its disk does not answer")
	tooFew := as(fields{Code: finding.NoMajority}, "the history has no majority: too few registrars have caught up")
	oneOfThree := as(fields{Code: finding.NoMajority, Missing: 2, IfGone: ifGone}, "the history has no majority: only 1 of 3 registrars answer"+advice)
	isolated := as(fields{Code: finding.Isolated}, "isolated: it sees 1 of 3 registrars")
	split := as(fields{Code: finding.Split, Registrars: []string{"c"}}, "split: its NATS server is not linked to that of registrar c at c:6222, so")
	noQueue, behind := queue.ErrNoDispatcher.Error(), []string{as(finding.About(finding.Behind, "c"), "the history of registrar c is behind")}
	file := fields{Code: finding.File, Cause: eio}
	files := []string{as(file, "save state: x: "+eio), as(file, "the history cannot be written: x: "+eio), as(file, "keys: tokens: "+eio), noQueue}
	const gossip, route = ":7946 (UDP, gossip)", ":6222 (TCP, links between NATS servers)"
	closed := func(name, port string) string {
		code := map[string]finding.Code{gossip: finding.GossipPort, route: finding.RoutePort}[port]
		return as(fields{Code: code, Subject: name + port, Registrars: []string{name}}, "registrar "+name+" does not answer at "+name+port+": open it")
	}
	const restart = "start c again, or a replacement with the same --name"
	sick := row("c", nil, append(files, failedDisk)...)
	refused := checkResult{Registrars: []registrarHealth{row("a", behind), {Reason: "503", cannotServe: true}}}
	sick.id = identity.New()
	refused.addOthers([][]registrarHealth{{sick}, nil})
	var many []string
	for i := range 11 {
		many = append(many, deaf(i))
	}
	for name, tt := range map[string]struct {
		rows []registrarHealth
		want []string
	}{
		"unknown texts": {
			[]registrarHealth{row("a", nil, "x", "x"), row("b", nil, "y", "x"), row("c", nil)},
			[]string{"x; also found by b", "y; see a", ""},
		},
		"a dead registrar": {
			[]registrarHealth{
				row("a", effects, down, as(fields{Code: finding.FewRegistrars}, "it sees only 2 of 3 registrars")), row("b", effects, down),
				{Addr: "https://c.example:8400", Reason: "refused"},
				{Addr: "https://d.example:8400", Reason: "no such host"},
			},
			[]string{down + "; also found by b", "see a", "see a", "no such host"},
		},
		"the trouble of another": {[]registrarHealth{row("a", []string{copyOf("b")}, down)}, []string{down + "; warning: " + copyOf("b")}},
		"an effect alone":        {[]registrarHealth{row("a", effects[:1])}, []string{"warning: " + copyOf("c")}},
		"no majority":            {[]registrarHealth{row("a", nil, noMajority, as(fields{Code: finding.NoMajority}, "write: "+noMajority), queue.ErrNoDispatcher.Error())}, []string{noMajority}},
		"a warning and a fault":  {[]registrarHealth{row("a", []string{"x"}), row("b", nil, "x")}, []string{"warning: x", "x"}},
		"the advice of an effect": {
			[]registrarHealth{row("a", nil, down, as(fields{Code: finding.FewVoters, Missing: 1, IfGone: ifGone}, "1 of 2 voters are alive; start the others, or if they are gone for good, run: x"))},
			[]string{down + "; if they are gone for good, run: x"},
		},
		"advice only once": {
			[]registrarHealth{row("a", nil, dead("c", "c.example", ifCIsGone, " by gossip nor by NATS: start it; "+ifCIsGone), as(fields{Code: finding.FewVoters, Missing: 1, IfGone: ifGone}, effects[1]+advice))},
			[]string{down + "; if c is gone for good, run: x"},
		},
		"the advice of a later registrar": {
			[]registrarHealth{row("a", nil, noMajority), row("b", nil, as(fields{Code: finding.NoMajority, IfGone: ifGone}, noMajority+advice))},
			[]string{noMajority + advice + "; also found by b", "see a"},
		},
		"a cause after an effect": {[]registrarHealth{row("a", nil, down, as(finding.About(finding.NoVote, "c"), "registrar c does not vote: its NATS"), "x")}, []string{down + "; x"}},
		"how to replace a voter": {
			[]registrarHealth{row("a", nil, down, as(fields{Code: finding.FewVoters, Missing: 1, Restart: restart}, "2 of 3 voters are alive; "+restart))},
			[]string{down + "; start c again, or a replacement with the same --name"},
		},
		"a further missing voter": {[]registrarHealth{row("a", nil, down, as(fields{Code: finding.FewVoters, Missing: 2}, "3 of 5 voters are alive"))}, []string{down + "; 3 of 5 voters are alive"}},
		"two troubles with a database": {
			[]registrarHealth{row("a", nil, "port 1 is reset"+waits), row("b", nil, "port 22 is reset"+waits), row("c", nil, "wrong password"+waits)},
			[]string{"port 1 is reset" + waits + "; also found by b", "see a", "wrong password" + waits},
		},
		"a blocked update of the tables": {
			[]registrarHealth{row("a", nil, as(fields{Code: finding.OldTables}, "the registrar has not yet updated the tables of its database; tandem check says why"), dump, noQueue)},
			[]string{dump},
		},
		"a lost database":                  {[]registrarHealth{row("a", nil, as(fields{Code: finding.WithoutDatabase}, "registrar a cannot serve: it cannot use the database"), "x"+waits)}, []string{"x" + waits}},
		"a failed disk":                    {[]registrarHealth{row("a", behind), sick}, []string{"see c", failedDisk}},
		"a failed disk at a named address": {refused.Registrars, []string{"see c", failedDisk}},
		"the disk of a lone registrar":     {[]registrarHealth{row("a", nil, files...)}, files[:1]},
		"two troubles with disks":          {[]registrarHealth{row("b", nil, hangs, tooFew), sick}, []string{hangs, failedDisk}},
		"behind with a sound disk":         {[]registrarHealth{row("a", behind), row("c", nil)}, []string{"warning: " + behind[0], ""}},
		"a dead majority": {
			[]registrarHealth{row("a", nil, down, downAt("b"), isolated, oneOfThree, noQueue)},
			[]string{down + "; likewise registrar b at b:7946; so the history has no majority" + advice},
		},
		"too few dead for the lost majority": {[]registrarHealth{row("a", nil, down, oneOfThree)}, []string{down + "; " + oneOfThree}},
		"a cut link": {
			[]registrarHealth{row("a", effects[:1], closed("b", gossip), closed("c", route), closed("c", gossip), split, tooFew, noQueue)},
			[]string{closed("b", gossip) + "; " + split + "; likewise c" + gossip},
		},
		"a registrar that is cut off": {
			[]registrarHealth{
				row("a", nil, down), row("b", nil, down),
				row("c", nil, downAt("a"), downAt("b"), isolated, oneOfThree, as(finding.About(finding.UnknownLeader, "a"), "x: registrar a dispatches its queue, and this registrar does not know it")),
			},
			[]string{down + "; also found by b", "see a", "see a; see b"},
		},
		"many nodes": {
			[]registrarHealth{row("a", nil, many[:5]...), row("b", nil, many[3:]...)},
			[]string{deaf(0) + "; likewise node 1, node 2, node 3, node 4, node 5, node 6, node 7, node 8 and 2 more; also found by b", "see a"},
		},
	} {
		c := checkResult{Registrars: tt.rows}
		got := c.whys()
		if !slices.EqualFunc(got, tt.want, isSame) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		c.failWarnings()
		for _, printed := range []string{c.line(), fmt.Sprint(c.Table().Rows)} {
			if strings.Count(printed, got[0]) != 1 {
				t.Errorf("%s: --strict prints %q, want %q once", name, printed, got[0])
			}
		}
	}
}
