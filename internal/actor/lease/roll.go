package lease

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// rollInterval is how often a voter asks the others whether they vote.
	rollInterval = 2 * time.Second
	// rollTimeout is how long a live registrar may give no answer before it is reported.
	rollTimeout = 10 * time.Second
)

// A roll has the answers of the other voters to the question that nodes ask first. It only serves [Server.Check].
type roll struct {
	id      identity.UUID // Of its inbox.
	asked   time.Duration
	answers map[string]heard // For each live member of the group.
}

// A heard is the last answer of a voter. Before the first one, it has only the time at which the voter appeared.
type heard struct {
	at      time.Duration
	voters  int
	problem string
}

// callRoll asks the other voters, if that is due.
func (s *Server) callRoll() {
	isDue := false
	s.do(func(now moment) { isDue = s.roll.update(now.since, &s.voter.group) })
	if isDue {
		askVoters(s.cfg.Bus, s.cfg.Realm, s.roll.id)
	}
}

// askVoters lets all voters introduce themselves to the inbox of id.
func askVoters(bus transport.Bus, realm string, id identity.UUID) {
	search := request{Node: identity.NodeID{Name: "registrar", UUID: id}}
	_ = bus.Publish(searchSubject(realm), "", search.encode()) // It is repeated.
}

// update follows the live members of g, and reports whether it is time to ask them.
func (r *roll) update(now time.Duration, g *group) bool {
	isWanted := func(name string) bool { return name != g.self && g.members[name] != nil && g.members[name].isAlive }
	maps.DeleteFunc(r.answers, func(name string, _ heard) bool { return !isWanted(name) })
	for _, name := range g.names {
		if _, ok := r.answers[name]; !ok && isWanted(name) {
			r.answers[name] = heard{at: now}
		}
	}
	if len(r.answers) == 0 || now-r.asked < rollInterval {
		return false
	}
	r.asked = now
	return true
}

func (s *Server) receiveRoll(_, _ string, data []byte) {
	var a answer
	if cbor.Unmarshal(data, &a) != nil || !a.isValid() {
		return
	}
	s.do(func(now moment) {
		if _, ok := s.roll.answers[a.Voter]; ok {
			s.roll.answers[a.Voter] = heard{now.since, a.Voters, strings.ToValidUTF8(a.Problem[:min(len(a.Problem), 2*maxWhy)], "")}
		}
	})
}

// Check returns which registrars do not vote and what to do about it, or nil. The wait after a start is no problem.
func (s *Server) Check() (err error) {
	s.do(func(now moment) { err = s.roll.check(now.since, &s.voter.group) })
	return err
}

// check returns the problems as one error, or nil. They are separate findings only if another finding may explain one.
func (r *roll) check(now time.Duration, g *group) error {
	problems := r.problems(now, g)
	if len(problems) == 0 {
		return nil
	}
	all := finding.Join(". ", problems...)
	if slices.ContainsFunc(problems, func(err error) bool { return finding.In(err).Code != "" }) {
		return all
	}
	return errors.New(all.Error())
}

// LacksMajority reports whether too few of the configured voters are alive to grant a name. [Server.Check] then says
// what to do. It is false during the wait after a start, and if the number of voters is not configured.
func (s *Server) LacksMajority() (lacks bool) {
	s.do(func(now moment) {
		g := &s.voter.group
		lacks = !g.isUncounted() && 2*g.alive <= g.size() && now.since >= rollTimeout
	})
	return lacks
}

func (r *roll) problems(now time.Duration, g *group) (problems []error) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if problem := g.problem(); problem != "" {
		add("%s", problem)
	}
	if g.exceedsList() {
		return append(problems, errors.New("the list of servers has become shorter, and the voters follow once earlier leases have expired"))
	}
	var absent, up []string
	for _, name := range g.names {
		if !g.members[name].isAlive {
			absent = append(absent, name)
			continue
		}
		up = append(up, name)
		a, ok := r.answers[name]
		if !ok {
			continue
		}
		countsDiffer := g.voters > 0 && a.voters > 0 && a.voters != max(g.voters, g.alive)
		switch {
		case r.asked-a.at >= rollTimeout:
			problems = append(problems, finding.About(finding.NoVote, name).Errorf(
				"registrar %s does not vote: its NATS is not linked; link it", name))
		case a.problem != "":
			add("%s", a.problem)
		case countsDiffer && a.at-g.steady >= rollTimeout: // They may differ for a moment after the group has changed.
			add("registrar %s counts %d voters, and %s counts %d; give all the same --voters", name, a.voters, g.self, max(g.voters, g.alive))
		}
	}
	if g.isUncounted() { // The checks below need the number of voters.
		return problems
	}
	// Gossip may not have noticed all failures yet, and the advice would change with the majority.
	isSettled := now-g.steady >= rollTimeout || len(absent) > 0 && !g.list.HasMajority(up)
	few := finding.Finding{Code: finding.FewVoters, Missing: max(1, g.size()-g.alive)}
	switch size := g.size(); {
	case len(absent) > 0 && g.alive >= g.voters && 2*g.alive > size:
		add("%s still counts as a voter, so names need %d of %d; stop no other registrar until that ends, within a minute",
			strings.Join(absent, ", "), size/2+1, size)
	case len(g.list.Down(up)) > 0 && isSettled:
		few.IfGone = "if they are gone for good, " + g.list.Advice(up)
		problems = append(problems, few.Errorf("%d of %d voters are alive, and names need %d; start the others (%s), or %s",
			g.alive, size, size/2+1, strings.Join(g.list.Down(up), ", "), few.IfGone))
	case len(absent) > 0:
		names, orElse := strings.Join(absent, ", "), ""
		few.Restart = "start " + names + " again, or a replacement with the same --name"
		if size > g.voters { // A restart forgets the members beyond that number.
			few.Restart += fmt.Sprintf("; if you are sure that %s will not run again, restart %s instead", names, g.self)
		} else if 2*g.alive <= size {
			few.IfGone = "if they are gone for good, " + g.list.Advice(up)
			orElse = "; " + few.IfGone
		}
		problems = append(problems, few.Errorf("%d of %d voters are alive, and names need %d; %s%s", g.alive, size, size/2+1, few.Restart, orElse))
	case g.alive < size && now >= rollTimeout:
		add("registrar %s has --voters %d, but has met only %d; start the others, and check the addresses of its peers", g.self, g.voters, g.alive)
	case g.alive > max(g.voters, 1):
		add("%d registrars run (%s), but %s has --voters %d, so names need %d of them; stop the one that was replaced, or raise --voters",
			g.alive, strings.Join(g.names, ", "), g.self, g.voters, size/2+1)
	case len(g.list.Names) == 2 && g.list.Wanted != 2:
		add("the cluster has two servers, and needs both; add a third with: tandem token server")
	}
	return problems
}
