package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// This file asks the servers of a machine, and decides which of the answers are from its cluster (E25).

const (
	// maxDialed is how many servers a machine asks first, and how many it gives to its connections. Those learn of the
	// others from NATS.
	maxDialed = 5
	// surveyHeadStart is how long the first servers have before all others are asked.
	surveyHeadStart = time.Second
	// surveyGrace is how long a machine waits for further answers once it has a good one.
	surveyGrace = 500 * time.Millisecond
)

// errNoAnswerYet stands for the answer of a server that was not asked, or was slower than others.
var errNoAnswerYet = fmt.Errorf("%w in time", ErrUnreachable)

// An answer is what has come from the address of a server.
type answer struct {
	asked Server
	info  Info
	err   error
}

// Refresh learns of new servers, and of the standing of the machine's key, from the first server that knows the key, or
// else from the first that answers. If none of its cluster answers, it returns the error of the first.
func (m *Member) Refresh(ctx context.Context) error {
	password, err := m.password()
	if err != nil {
		return err
	}
	if len(m.Servers) == 0 { // The keys are borrowed.
		return ErrUnreachable
	}
	answers := m.survey(ctx, password)
	own := m.sortOut(answers)
	m.confirmed = nil
	if len(own) == 0 {
		return failureOf(answers)
	}
	// A server lacks a valid key if it was away when the machine joined, or if its disk is full.
	chosen := own[max(0, slices.IndexFunc(own, func(i int) bool { return !answers[i].info.Standing.IsUnknown }))]
	info, named := answers[chosen].info, m.Servers[0]
	m.standing, m.heard = info.Standing, nil
	if own[0] == 0 {
		named = answers[0].info.Servers[0]
		m.confirmed = []string{named.At(named.API)} // Behind a load balancer, its ports may differ from those that were asked.
	}
	for _, i := range own {
		m.confirmed = append(m.confirmed, answers[i].asked.At(answers[i].asked.API))
	}
	m.isNamedGone = own[0] != 0 && !slices.ContainsFunc(info.Servers, func(s Server) bool {
		return s.Name == named.Name || s.At(s.API) == named.At(named.API)
	})
	if chosen == 0 {
		return m.save(info.Servers, m.Route)
	}
	return m.save(m.behind(named, info.Servers), m.Route)
}

// survey asks the named server and a few others at once, and the rest if none of these has a good answer. So addresses
// that are silent cost little time. The answers are in the order of m.Servers, followed by m.heard.
func (m *Member) survey(ctx context.Context, password string) []answer {
	type result struct {
		index int
		answer
	}
	var answers []answer
	for _, s := range slices.Concat(m.Servers, m.heard) {
		answers = append(answers, answer{asked: s, err: errNoAnswerYet})
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	results, open := make(chan result, len(answers)), 0
	unasked := rand.Perm(len(answers) - 1) // Machines spread over the servers.
	ask := func(i int) {
		open++
		asked, c := answers[i].asked, m.clientFor(i, answers[i].asked)
		wg.Go(func() {
			info, err := c.standing(ctx, password)
			results <- result{i, answer{asked, info, err}}
		})
	}
	askOthers := func(n int) {
		for ; n > 0 && len(unasked) > 0; n, unasked = n-1, unasked[1:] {
			ask(unasked[0] + 1)
		}
	}
	ask(0)
	askOthers(maxDialed - 1)
	due, hasGood := time.After(surveyHeadStart), false
	for open > 0 {
		select {
		case r := <-results:
			answers[r.index], open = r.answer, open-1
			if !hasGood && m.isGood(r.index, &r.answer) {
				due, hasGood = time.After(surveyGrace), true
				unasked = nil
			}
			if open == 0 {
				askOthers(len(unasked))
			}
		case <-due:
			if hasGood {
				return answers
			}
			askOthers(len(unasked))
		}
	}
	return answers
}

// isGood reports whether the machine can go by a, from the server with that index, whatever the others say.
func (m *Member) isGood(index int, a *answer) bool {
	if a.err != nil || a.info.Standing.IsUnknown {
		return false
	}
	return isKin(m.Servers, a.info.Servers) || index == 0 && a.info.Backup == ""
}

// sortOut returns the indexes of the answers that are from the machine's cluster, and remembers the strangers.
//
// A restored server has the keys of its original, but knows none of its servers. If one of those answers, it is a
// trial. If none does, it has replaced them, unless the machine has seen it run beside them.
func (m *Member) sortOut(answers []answer) (own []int) {
	family, hasKin := slices.Clone(m.Servers), false
	for _, a := range answers {
		if a.err == nil && isKin(m.Servers, a.info.Servers) {
			family, hasKin = append(family, a.info.Servers...), true
		}
	}
	for i := range answers {
		a := &answers[i]
		isKnown := a.err == nil && isKin(family, a.info.Servers)
		isRestored := a.err == nil && !isKnown && a.info.Backup != ""
		if isRestored && (hasKin || hasID(a.info.Servers, m.Rival)) {
			m.Rival, a.err = a.info.Servers[0].ID, fmt.Errorf("server %s: %w", a.asked.At(a.asked.API), ErrRival)
		}
		// Behind the address of the user, all servers may be new. Other addresses count only if nothing better answers.
		mayBeNew := i == 0 || !hasKin && len(own) == 0
		switch {
		case errors.Is(a.err, ErrFalseServer), errors.Is(a.err, ErrRival):
			m.strangers = append(without(m.strangers, a.asked.place()), a.asked.place())
		case isKnown, a.err == nil && mayBeNew:
			m.strangers, own = without(m.strangers, a.asked.place()), append(own, i)
		}
	}
	return own
}

// ErrRival says that the address of a server leads to a restored copy of the cluster.
var ErrRival = fmt.Errorf("%w as a server of this cluster, but as one that was restored from a backup while the cluster ran", ErrUnreachable)

// failureOf returns the error of the first answer. That another cluster has one address must not keep a machine from
// waiting for its other servers, so that error comes last.
func failureOf(answers []answer) (first error) {
	for _, a := range answers {
		if !errors.Is(a.err, ErrFalseServer) {
			return a.err
		}
		first = cmp.Or(first, a.err)
	}
	return first
}

// isKin reports whether two lists have a server in common. A stored list may have no ids, and is then kin of all.
func isKin(a, b []Server) bool {
	isNew := func(s Server) bool { return s.ID != "" }
	return !slices.ContainsFunc(a, isNew) || !slices.ContainsFunc(b, isNew) || slices.ContainsFunc(a, func(s Server) bool { return hasID(b, s.ID) })
}

func hasID(all []Server, id string) bool {
	return id != "" && slices.ContainsFunc(all, func(s Server) bool { return s.ID == id })
}

// without returns a copy of all that lacks one.
func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(other T) bool { return other == one })
}

// place returns a text that changes when another server has the address of s, or s another address.
func (s Server) place() string { return s.ID + " " + s.At(s.API) }

// behind returns named, and then the other servers of sent. If named is silent, it may have moved, so it also counts at
// the address that sent has for it.
func (m *Member) behind(named Server, sent []Server) []Server {
	all := []Server{named}
	for _, s := range sent {
		switch {
		case s.At(s.API) == named.At(named.API):
			all[0] = s
		case s.Name != named.Name || !m.isNamedConfirmed():
			all = append(all, s)
		}
	}
	return all
}
