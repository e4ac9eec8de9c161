//go:build linux

package e2e_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// This trial lives through an ordinary week. An application in Go and one in Python take steady work, while a seed draws
// deploys, stops and one crash. The applications keep the default settings, except that most jobs run at least once.
// week_site_test.go has the processes. For jobs, week_load_test.go has the work, and week_check_test.go the rules. For the
// actors of the Go application, week_visits_test.go has the work, week_diary_test.go the facts, and week_rules_test.go the rules.
// week_stateless_test.go has what differs for copies without state.

var (
	weekSeed   = flag.Uint64("week.seed", 1, "the first seed of TestLongWeek")
	weekStores = flag.String("week.stores", "embedded,postgres", "the stores of TestLongWeek: embedded, postgres or copies, with commas")
)

// A weekEvent returns when the site is whole again.
type weekEvent struct {
	name   string
	happen func(*week)
}

var (
	weekDeploy   = weekEvent{"deploy", func(w *week) { w.deploy(w.changed(w.rand.IntN(2) == 0), nil) }}
	weekField    = weekEvent{"deploy of a field", func(w *week) { w.deploy(w.changed(true), nil) }}
	weekRollback = weekEvent{"rollback", (*week).rollBack}
	weekRestart  = weekEvent{"restart of everything", (*week).restartAll}
	weekCrash    = weekEvent{"crash", (*week).crash}
	weekTogether = weekEvent{"stop of all copies", (*week).stopCopies}

	weekEvents = []weekEvent{
		weekDeploy, weekField, weekRollback, weekRestart,
		{"slow version", (*week).deploySlowly},
		{"broken version", (*week).deployBroken},
		{"pause during a deploy", (*week).deployWithPause},
		{"pause", func(w *week) { w.pause(w.anyNode()) }},
		{"scaling", (*week).scale},
		{"restart of the database", (*week).restartStore},
	}
)

func TestWeek(t *testing.T) {
	t.Parallel()
	w := newWeek(t, 0, "embedded", true)
	w.live(weekRollback, weekTogether, weekRestart, weekField, weekCrash)
}

// TestLongWeek runs before the other trials. It judges how late reminders are, and they would starve it for many seconds.
func TestLongWeek(t *testing.T) {
	seeds := testkit.Long(t)
	for i := range uint64(seeds) {
		for store := range strings.SplitSeq(*weekStores, ",") {
			t.Run(fmt.Sprintf("%s,seed=%d", store, *weekSeed+i), func(t *testing.T) {
				t.Parallel()
				w := newWeek(t, *weekSeed+i, store, false)
				if w.isStateless() {
					w.live(w.drawStatelessEvents()...)
					return
				}
				events := slices.Clone(weekEvents)
				w.rand.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
				events = events[:5]
				for _, always := range []weekEvent{weekCrash, weekTogether} {
					events = slices.Insert(events, w.rand.IntN(len(events)+1), always)
				}
				w.live(events...)
			})
		}
	}
}

// A week is one life of the site. Only the goroutine of its test changes the site.
type week struct {
	*weekSite
	rand *rand.Rand
	load *weekLoad
}

// newWeek starts a site. With an odd seed, three copies of the Go application embed its servers. Otherwise it has one
// server of its own.
func newWeek(t *testing.T, seed uint64, store string, isShort bool) *week {
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	python := pythons[len(pythons)-1]
	if err := exec.CommandContext(soon(t), python, "-c", "from pydantic import TypeAdapter").Run(); err != nil {
		t.Skipf("needs Python with pydantic 2: %s: %v", python, err)
	}
	w := &week{rand: rand.New(rand.NewPCG(seed, 7)), weekSite: startWeekSite(t, python, store, seed%2 == 1, isShort)}
	w.load = startWeekLoad(w.weekSite, seed)
	return w
}

func (w *week) live(events ...weekEvent) {
	for _, e := range events {
		time.Sleep(w.between(time.Second, 2*time.Second))
		w.Logf("%s %s", time.Now().Format("15:04:05.000"), e.name)
		e.happen(w)
		w.load.awaitAccepted()
	}
	w.awaitCalmWork()
	w.load.finish()
	w.checkWeek()
	w.awaitReminders()
	w.stopAll(slices.DeleteFunc(w.all(), func(p *weekProcess) bool { return p.role == weekServer }))
	w.stopAll(w.all())
	w.checkActors()
}

func (w *week) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rand.Int64N(int64(most-least)))
}

func (w *week) anyNode() *weekProcess {
	nodes := slices.DeleteFunc(w.all(), func(p *weekProcess) bool { return p.role == weekWeb })
	return nodes[w.rand.IntN(len(nodes))]
}

// changed returns the present version with its field, or else its function, added or removed.
func (w *week) changed(isField bool) weekVersion {
	v := w.version
	if isField {
		v.hasField = !v.hasField
	} else {
		v.hasFunction = !v.hasFunction
	}
	return v
}

// added returns the present version with one more feature. If it has both, one is removed first.
func (w *week) added() weekVersion {
	if w.version.hasField && w.version.hasFunction {
		w.deploy(w.changed(true), nil)
	}
	return w.changed(!w.version.hasField)
}

// deploy replaces the processes one by one, the web server first. It calls meanwhile, unless that is nil, when each
// application has one new process and old ones.
func (w *week) deploy(to weekVersion, meanwhile func(first []*weekProcess)) {
	w.load.use(to, w.version) // The manual says to stop using a feature before its removal.
	w.replace(w.withRole(weekWeb)[0], to)
	copies, machines := w.withRole(weekCopy), w.withRole(weekMachine)
	first := []*weekProcess{w.replace(copies[0], to), w.replace(machines[0], to)}
	w.load.use(to, to)
	if meanwhile != nil {
		meanwhile(first)
	}
	to.start = ""
	for _, p := range w.all() {
		if p.role != weekServer && !p.version.hasCodeOf(to) {
			w.replace(p, to)
		}
	}
	w.version = to
}

// rollBack takes a new version away while runs wait that only it accepts. The deploy then goes on, as with a fix.
func (w *week) rollBack() {
	w.deploy(w.added(), func(first []*weekProcess) {
		time.Sleep(2 * time.Second)
		w.load.queueCharges(6, weekTask{})
		for _, p := range first {
			w.replace(p, w.version)
		}
		time.Sleep(w.between(3*time.Second, 6*time.Second))
	})
}

func (w *week) deploySlowly() {
	to := w.added()
	to.start = "slow"
	w.deploy(to, nil)
}

func (w *week) deployBroken() {
	to := w.added()
	broken := to
	broken.start = "broken"
	w.load.use(to, w.version)
	w.replace(w.withRole(weekWeb)[0], to)
	w.tryBroken(w.withRole(weekCopy)[0], broken)
	w.tryBroken(w.withRole(weekMachine)[0], broken)
	w.deploy(to, nil)
}

func (w *week) deployWithPause() {
	w.deploy(w.added(), func(first []*weekProcess) {
		time.Sleep(time.Second)
		w.pause(first...)
	})
}

func (w *week) pause(all ...*weekProcess) {
	for _, p := range all {
		w.mark("pause", p)
		p.signal(syscall.SIGSTOP)
	}
	time.Sleep(w.between(4*time.Second, 8*time.Second))
	for _, p := range all {
		p.signal(syscall.SIGCONT)
		w.record("resume", p.id, 0)
	}
}

// scale adds a copy and a machine, and removes them while they have work that outlasts their drain. The copy may
// also have such a message, or such a request.
func (w *week) scale() {
	added := []*weekProcess{w.add(weekCopy, w.version), w.add(weekMachine, w.version)}
	w.load.queueLongWork()
	switch w.rand.IntN(3) {
	case 0:
		w.check(w.visit(added[0], "long", weekVisit{Duration: time.Minute}))
	case 1:
		uploaded := w.beginUpload(added[0], time.Minute)
		defer func() { _ = uploaded() }() // The stop cuts it off.
	}
	time.Sleep(2 * time.Second)
	w.stopAll(added)
}

// restartAll stops the servers before the others, after them, or together with them. It starts all at once.
func (w *week) restartAll() {
	w.load.queueCharges(1, weekTask{WorkMS: 3000, Snoozes: 1}) // They snooze during the stop.
	time.Sleep(500 * time.Millisecond)
	all := w.all()
	servers := slices.DeleteFunc(slices.Clone(all), func(p *weekProcess) bool { return !p.hasServer })
	others := slices.DeleteFunc(slices.Clone(all), func(p *weekProcess) bool { return p.hasServer })
	orders := [][][]*weekProcess{{servers, others}, {others, servers}, {all}}
	for _, p := range all {
		w.note("stop", p.id, "-") // A job may now lose its lease before its own process gets the signal.
	}
	order := orders[w.rand.IntN(len(orders))]
	if w.isShort {
		order = orders[0]
	}
	for _, group := range order {
		w.stopAll(group)
	}
	if w.isStateless() {
		w.restartStore()
	} else if w.database != nil {
		w.database.Restart(w.T)
	}
	w.startAgain(all...)
}

// stopCopies stops all copies at once, and starts them again. One has a wishlist, and a request that outlasts its lease.
// Another has a draft, whose hook fails.
func (w *week) stopCopies() {
	copies := w.withRole(weekCopy)
	w.rand.Shuffle(len(copies), func(i, j int) { copies[i], copies[j] = copies[j], copies[i] })
	slow, length := copies[0], 13*time.Second // Requests get 15 seconds.
	if w.isShort {
		length = 2 * time.Second
	}
	w.writeOn(copies[1], "draft")
	time.Sleep(time.Second) // The drafts that have started elsewhere fail before the signal.
	uploaded := w.beginUpload(slow, length)
	w.writeOn(slow, "wishlist")
	w.stopAll(copies)
	w.check(uploaded())
	w.startAgain(copies...)
}

// restartStore restarts PostgreSQL, or else each server in turn.
func (w *week) restartStore() {
	if w.database != nil {
		w.record("stop", weekDatabase, 0)
		defer w.record("ready", weekDatabase, 0)
		w.database.Stop()
		time.Sleep(w.between(time.Second, 5*time.Second))
		w.onDatabaseHost(func() { w.database.Restart(w.T) })
		return
	}
	for _, p := range w.all() {
		if p.hasServer {
			w.stopAll([]*weekProcess{p})
			w.startAgain(p)
		}
	}
}

// crash kills a process, and a copy if that is none. A server starts again. Another process may instead be replaced by a new machine.
func (w *week) crash() {
	victims := []*weekProcess{w.anyNode()}
	if victims[0].role != weekCopy {
		copies := w.withRole(weekCopy)
		victims = append(victims, copies[w.rand.IntN(len(copies))])
	}
	w.crashAll(victims)
}

// crashAll kills processes at once. The last one must be a copy.
func (w *week) crashAll(victims []*weekProcess) {
	defer w.load.withoutCharges()() // They do not run at least once, so a crash may lose them.
	w.writeOn(victims[len(victims)-1], "account")
	w.load.queueMails(6, 3000) // So the process probably dies with work.
	time.Sleep(time.Second)
	for _, p := range victims {
		w.end("crash", p, syscall.SIGKILL)
	}
	for _, p := range victims {
		w.exitOf(p)
	}
	time.Sleep(w.between(time.Second, 3*time.Second))
	if len(w.withRole(weekCopy)) == 0 {
		w.startAgain(victims...)
		return
	}
	for _, p := range victims {
		if p.hasServer || w.isShort || w.rand.IntN(2) == 0 {
			w.startAgain(p)
		} else {
			w.add(p.role, p.version)
		}
	}
}
