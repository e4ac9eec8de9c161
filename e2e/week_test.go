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
// deploys, stops and one crash. The applications give their jobs no option about repeats, except that a charge runs at
// most once. Only a few marked runs have retries or a short lease. week_site_test.go has the processes, and
// week_diary_test.go the facts. For jobs, week_load_test.go has the steady work, week_traps_test.go the work that faults
// must hit, and week_jobs_test.go the rules. For actors, week_visits_test.go has the work, and week_rules_test.go the rules.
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
	weekSpot     = weekEvent{"loss of spot machines", (*week).loseSpotMachines}
	weekBadDay   = weekEvent{"bad day", (*week).haveBadDay}
	weekCut      = weekEvent{"cut that outlasts a lease", (*week).outlastLease}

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
	w.live(weekBadDay, weekRollback, weekTogether, weekRestart, weekSpot, weekField, weekCrash)
}

// TestLongWeek runs before the other trials. It judges how late reminders are, and they would starve it for many seconds.
func TestLongWeek(t *testing.T) {
	seeds := testkit.Long(t)
	for i := range uint64(seeds) {
		for store := range strings.SplitSeq(*weekStores, ",") {
			t.Run(fmt.Sprintf("%s,seed=%d", store, *weekSeed+i), func(t *testing.T) {
				t.Parallel()
				w := newWeek(t, *weekSeed+i, store, false)
				w.live(w.drawEvents()...)
			})
		}
	}
}

func (w *week) drawEvents() (events []weekEvent) {
	always := []weekEvent{weekSpot, weekBadDay, weekCut}
	if w.isStateless() {
		events = w.drawStatelessEvents()
	} else {
		events = slices.Clone(weekEvents)
		shuffle(w.rand, events)
		events, always = events[:5], append(always, weekCrash, weekTogether)
	}
	for _, e := range always {
		events = slices.Insert(events, w.rand.IntN(len(events)+1), e)
	}
	return events
}

// A week is one life of the site. Only the goroutine of its test changes the site.
type week struct {
	*weekSite
	rand *rand.Rand
	load *weekLoad
}

func newWeek(t *testing.T, seed uint64, store string, isShort bool) *week {
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	python := pythons[len(pythons)-1]
	if err := exec.CommandContext(soon(t), python, "-c", "from pydantic import TypeAdapter").Run(); err != nil {
		t.Skipf("needs Python with pydantic 2: %s: %v", python, err)
	}
	w := &week{rand: rand.New(rand.NewPCG(seed, 7)), weekSite: startWeekSite(t, python, store, seed, isShort)}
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
	w.awaitJobs()
	w.awaitReminders()
	w.stopAll(slices.DeleteFunc(w.all(), func(p *weekProcess) bool { return p.role == weekServer }))
	w.stopAll(w.all())
	w.checkDiary()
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
	w.load.use(to) // The manual says to stop using a feature before its removal.
	w.replace(w.withRole(weekWeb)[0], to)
	copies, machines := w.withRole(weekCopy), w.withRole(weekMachine)
	first := []*weekProcess{w.replace(copies[0], to), w.replace(machines[0], to)}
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
	w.load.use(to)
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
	w.pauseDuring(all, func() { time.Sleep(w.between(4*time.Second, 8*time.Second)) })
}

func (w *week) pauseDuring(all []*weekProcess, meanwhile func()) {
	for _, p := range all {
		w.mark("pause", p)
		p.signal(syscall.SIGSTOP)
	}
	meanwhile()
	for _, p := range all {
		w.record("resume", p.id, 0)
		p.signal(syscall.SIGCONT)
	}
}

// scale adds a copy and a machine, and removes them while they have work that outlasts the drain of the copy. The copy
// may also have such a message, or such a request.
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

// crash kills a copy, and in some weeks the only server.
func (w *week) crash() {
	victims := []*weekProcess{oneOf(w.rand, w.withRole(weekCopy)...)}
	if !w.isShort && w.rand.IntN(3) == 0 {
		victims = append(victims, w.withRole(weekServer)...)
	}
	w.crashWithMachine(victims)
}

// crashWithMachine kills a machine and other processes at once, in the midst of jobs. The first process must be a copy.
// All start again. The runs of a machine that stayed away would wait for the default lease, which is too long for a week.
func (w *week) crashWithMachine(victims []*weekProcess) {
	machine := oneOf(w.rand, w.withRole(weekMachine)...)
	w.trapJobs(victims[0], machine)
	w.writeOn(victims[0], "account")
	victims = append(victims, machine)
	for _, p := range victims {
		w.end("crash", p, syscall.SIGKILL)
	}
	for _, p := range victims {
		w.exitOf(p)
	}
	time.Sleep(w.between(time.Second, 3*time.Second))
	w.startAgain(victims...)
}
