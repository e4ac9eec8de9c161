//go:build linux

package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// With statelessStore, the copies of the Go application have only a secret and a database. Each start is on a new host,
// under a new name. The other processes know only a load balancer.

// weekOutage is how long a copy is frozen or cut off, at least. It outlasts a lease and its margin.
const weekOutage = 15 * time.Second

func (s *weekSite) isStateless() bool { return s.front != nil }

// startStateless starts three copies at once, logs in by the secret, and starts the Python application.
func (s *weekSite) startStateless() {
	l := newLab(s.T, "front", weekDatabase)
	s.front, s.databaseHost = l.hosts[0], l.hosts[1]
	s.record("stateless", "-", 0)
	var database string
	s.database, s.standby, database = startWithStandby(s.T, s.databaseHost)
	// A killed copy never returns to settle its runs, and the week cannot wait for the default lease.
	s.env = []string{"TANDEM_SECRET=" + statelessSecret, "TANDEM_DATABASE=" + database, "TANDEM_LOST_AFTER=45s"}
	s.addCopies(3)

	var listener net.Listener
	s.check(s.front.inside(func() (err error) {
		listener, err = net.Listen("tcp", s.front.ip+":443")
		return err
	}))
	s.url = "https://" + listener.Addr().String()
	testkit.ServeProxy(s.T, listener, s.dialAnyCopy)
	s.joinBySecret()
}

// dialAnyCopy connects to a copy that accepts that. As a simple load balancer does, it checks no health.
func (s *weekSite) dialAnyCopy() (conn net.Conn, err error) {
	s.mu.Lock()
	hosts := slices.Clone(s.copyHosts)
	s.mu.Unlock()
	for _, i := range rand.Perm(len(hosts)) {
		if conn, err = s.front.dial(hosts[i].ip + ":8400"); err == nil {
			break
		}
	}
	return conn, err
}

// giveHost puts the copy p on a new host.
func (s *weekSite) giveHost(p *weekProcess) {
	p.host = s.front.lab.addHost(p.id)
	p.addr = p.host.ip + ":8000"
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copyHosts = append(s.copyHosts, p.host)
}

// addCopies starts so many copies at once.
func (s *weekSite) addCopies(count int) {
	var added []*weekProcess
	for range count {
		added = append(added, s.newProcess(weekCopy))
	}
	s.startAgain(added...)
}

// onDatabaseHost calls f in the network of the database.
func (s *weekSite) onDatabaseHost(f func()) {
	if s.databaseHost == nil {
		f()
		return
	}
	s.check(s.databaseHost.inside(func() error { f(); return nil }))
}

// drawStatelessEvents returns a crash, a deploy, a stop of all copies, two faults and one more event. The crash comes
// early, because its retries take a minute.
func (w *week) drawStatelessEvents() []weekEvent {
	faults := []weekEvent{
		{"frozen copy", (*week).freezeCopy},
		{"copy without the others", func(w *week) { w.cutOff("apart") }},
		{"copy without the database", func(w *week) { w.cutOff("no-db") }},
		{"failover", (*week).failOver},
	}
	shuffle(w.rand, faults)
	scaling := weekEvent{"scaling to zero", (*week).scaleCopies}
	events := append(faults[:2], weekTogether, oneOf(w.rand, weekDeploy, weekField, weekRollback),
		oneOf(w.rand, scaling, scaling, weekRestart, weekEvent{"restart of the database", (*week).restartStore}))
	shuffle(w.rand, events)
	crashOfAll := weekEvent{"crash of all copies", func(w *week) { w.crashWithMachine(w.withRole(weekCopy)) }}
	return slices.Insert(events, w.rand.IntN(2), oneOf(w.rand, weekCrash, crashOfAll))
}

// chooseCopy returns the copy that hosts the voter, or else that of the singleton, and all others.
func (w *week) chooseCopy() (chosen *weekProcess, others []*weekProcess) {
	isVoter := w.rand.IntN(3) > 0
	w.await("a copy has the voter or the singleton", func() bool {
		name, id := voterName(w.T, w.database), ""
		for _, l := range w.readDiary().lives {
			if l.name == "clock" {
				id = l.process
			}
		}
		others = w.withRole(weekCopy)
		i := slices.IndexFunc(others, func(p *weekProcess) bool { return isVoter && p.name == name || !isVoter && p.id == id })
		if i >= 0 {
			chosen = others[i]
			others = slices.Delete(others, i, i+1)
		}
		return i >= 0
	})
	return chosen, others
}

// outlast returns when a fault has lasted for weekOutage, and a new entity works for the others in spite of it.
func (w *week) outlast(others []*weekProcess) {
	time.Sleep(weekOutage)
	w.writeThrough(others[0])
}

// writeThrough returns when a new entity, wherever it runs, has confirmed a write to p.
func (w *week) writeThrough(p *weekProcess) {
	w.await(p.id+" reaches a new entity", func() bool {
		return w.visit(p, "add", weekVisit{Kind: "account", Key: fmt.Sprint("any", w.numbers.Add(1))}) == nil
	})
}

func (w *week) freezeCopy() {
	p, others := w.chooseCopy()
	w.pauseDuring([]*weekProcess{p}, func() { w.outlast(others) })
}

// cutOff keeps a copy from the others if kind is "apart", and else from the database.
func (w *week) cutOff(kind string) {
	p, others := w.chooseCopy()
	ends := w.databaseHost.ip
	if kind == "apart" {
		ends = "{ " + others[0].host.ip + ", " + others[1].host.ip + " }"
	}
	w.mark(kind, p)
	p.host.drop([]string{"ip saddr " + ends}, []string{"ip daddr " + ends})
	w.outlast(others)
	p.host.heal()
	w.mark("healed", p)
}

// failOver promotes the standby. The copies must first have noticed each crash: if a failover comes together with the
// loss of a copy, the queue goes on hold.
func (w *week) failOver() {
	w.await("the last crash is noticed", func() bool {
		return w.readDiary().next("crash", weekTime(time.Now().UnixMilli())-weekTakeover, isWeekCopy) == weekNever
	})
	synchronize(w.T, w.database)
	w.record("stop", weekDatabase, 0)
	w.database.Crash()
	time.Sleep(w.between(0, 3*time.Second))
	w.database = w.standby
	w.database.Promote(w.T)
	w.record("ready", weekDatabase, 0)
}

// scaleCopies goes from three copies to one, five, none and three.
func (w *week) scaleCopies() {
	for _, count := range []int{1, 5, 0, 3} {
		copies := w.withRole(weekCopy)
		shuffle(w.rand, copies)
		w.stopAll(copies[min(count, len(copies)):])
		w.addCopies(count - len(copies))
		if count > 0 {
			w.writeThrough(w.withRole(weekCopy)[0])
		}
	}
}
