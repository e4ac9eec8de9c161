package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/copies"
)

func TestMain(m *testing.M) { copies.Main(m, main) }

// A device reports 1, 2, 3 and so on. The test keeps here what its twin must know.
type device struct {
	id     string
	home   *copies.Copy
	last   int // the latest temperature
	known  int // the reports that the twin had before this fault
	sent   int // the reports since then
	saved  int // the reports that no crash may lose
	chores []chore
}

// A chore is the subject of one reminder.
type chore struct {
	name string
	// mayBeLost says that its node may die, or lose its links in a freeze, between the handler and the report of its end.
	// The example then asks for a retry.
	mayBeLost bool
}

// Each fault hits a copy that has a busy twin, and that has queued reminders for it.
func TestLongTwins_keepTheirStateAndReminders(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	t.Run("drains and short freezes", func(t *testing.T) { tryFaults(t, false) })
	t.Run("crashes", func(t *testing.T) { tryFaults(t, true) })
}

// tryFaults applies either the crashes or the other faults to a new cluster, and then restarts all of it.
func tryFaults(t *testing.T, areCrashes bool) {
	t.Parallel()
	c := copies.Start(t)
	all := c.Live()
	var devices []*device
	for _, f := range c.Faults {
		if f.IsCrash != areCrashes {
			continue
		}
		hit := newDevice(c, f.Victim)
		devices = append(devices, hit)
		hit.save(t)
		logged := len(c.Home.Log.String())
		for i := range 20 { // They are due before, at and after the signal.
			hit.remind(t, f.Victim, chore{fmt.Sprint(f.Name, " ", i), !f.KeepsLinks}, time.Duration(i+10)*20*time.Millisecond)
		}
		late := chore{name: f.Name}
		hit.remind(t, f.Victim, late, 2*time.Second)
		reportDuring(t, f, devices)
		hit.await(t, []chore{late}) // It fires when the twin has moved, and must not meet the next crash.
		for _, d := range devices {
			if !f.IsCrash { // Otherwise the verdict on a lost attempt would hold up the next fault.
				d.await(t, d.chores)
			}
			d.check(t, f, logged)
		}
	}

	devices[0].await(t, devices[0].chores) // Their retries must not need the restart.

	// Only its reminder starts this twin again.
	idle, last := devices[0], chore{name: "restart all"}
	idle.remind(t, c.Home, last, 5*time.Second)
	c.Restart()
	testkit.Eventually(t, "the last reminder fires", func() bool { return len(idle.attempts(all, last)) > 0 })
	for _, d := range devices {
		if state := d.await(t, d.chores); state.Reports < d.saved {
			t.Errorf("%s has %d reports after the restart, but had saved %d", d.id, state.Reports, d.saved)
		}
		d.checkFirings(t, all)
	}
}

// newDevice returns a device whose twin runs at host.
func newDevice(c *copies.Cluster, host *copies.Copy) *device {
	id := c.KeyAt(host, func(key string) error {
		_, err := c.Home.Ask(http.MethodGet, "/devices/"+key, "")
		return err
	})
	return &device{id: id, home: c.Home}
}

func (d *device) remind(t *testing.T, at *copies.Copy, ch chore, delay time.Duration) {
	_, err := at.Ask(http.MethodPost, "/devices/"+d.id+"/reminders", fmt.Sprint("chore=", ch.name, "&in=", delay))
	check(t, err)
	d.chores = append(d.chores, ch)
}

// save gives a new twin one report, and has a reminder save it.
func (d *device) save(t *testing.T) {
	check(t, d.report())
	d.saved = d.await(t, nil).Reports
	d.remind(t, d.home, chore{name: "save"}, 0)
	d.await(t, d.chores)
}

func (d *device) report() error {
	d.last++
	d.sent++
	_, err := d.home.Ask(http.MethodPost, "/devices/"+d.id+"/reports", fmt.Sprint("celsius=", d.last))
	return err
}

// attempts returns the number of the attempt for each call of a reminder's handler. The state would hide a repeat.
func (d *device) attempts(all []*copies.Copy, ch chore) (numbers []string) {
	prefix := fmt.Sprintf("%q is due for %q, attempt ", ch.name, d.id)
	for _, c := range all {
		for line := range strings.Lines(c.Log.String()) {
			if number, ok := strings.CutPrefix(line, prefix); ok {
				numbers = append(numbers, strings.TrimSpace(number))
			}
		}
	}
	slices.Sort(numbers)
	return numbers
}

func (d *device) checkFirings(t *testing.T, all []*copies.Copy) {
	for _, ch := range d.chores {
		got := d.attempts(all, ch)
		isRetry := ch.mayBeLost && len(got) == 2 && got[0] != got[1]
		if len(got) != 1 && !isRetry {
			t.Errorf("the reminder %q has fired in the attempts %v", ch.name, got)
		} else if !slices.Equal(got, []string{"1"}) {
			t.Logf("the reminder %q has fired in the attempts %v", ch.name, got)
		}
	}
	t.Logf("%s had %d of %d reports, and %d reminders", d.id, d.known, d.last, len(d.chores))
}

// reportDuring applies f while all devices report.
func reportDuring(t *testing.T, f copies.Fault, devices []*device) {
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, d := range devices {
		wg.Go(func() {
			for ; ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
				if err := d.report(); err != nil {
					t.Errorf("%s: %v", f.Name, err)
					return
				}
			}
		})
	}
	<-time.After(300 * time.Millisecond)
	f.Apply()
	<-time.After(300 * time.Millisecond)
}

// await returns the state of the twin as soon as it has these chores. The call comes after all reports.
func (d *device) await(t *testing.T, chores []chore) (state State) {
	testkit.Retry(t, func() error {
		body, err := d.home.Ask(http.MethodGet, "/devices/"+d.id, "")
		if err != nil {
			return err
		}
		state = State{}
		check(t, json.Unmarshal(body, &state))
		for _, ch := range chores {
			if !state.Due[ch.name] {
				return fmt.Errorf("%q is not due for %s: %+v", ch.name, d.id, state)
			}
		}
		return nil
	})
	return state
}

// failures returns how many reports the sender's log names as failed, after its first logged bytes.
func (d *device) failures(t *testing.T, logged int) (sum int) {
	failure := regexp.MustCompile(`"message failed".*:` + d.id + `".*"messages":(\d+)`)
	for _, match := range failure.FindAllStringSubmatch(d.home.Log.String()[logged:], -1) {
		n, err := strconv.Atoi(match[1])
		check(t, err)
		sum += n
	}
	return sum
}

// check counts the reports after f. Only a crash may lose any that the twin has taken. A lost link may lose those on their
// way, if the sender logs them. logged is the length of its log before f.
func (d *device) check(t *testing.T, f copies.Fault, logged int) {
	state := d.await(t, nil)
	most := d.known + d.sent
	least := most
	if f.IsCrash {
		least = d.saved
	} else if !f.KeepsLinks {
		least -= d.failures(t, logged)
	}
	if state.Reports < least || state.Reports > most {
		t.Errorf("%s: %s has %d reports, want %d to %d", f.Name, d.id, state.Reports, least, most)
	}
	if state.Reports == most && state.Celsius != float64(d.last) {
		t.Errorf("%s: %s has the temperature %v, but has last reported %d", f.Name, d.id, state.Celsius, d.last)
	}
	d.known, d.sent = state.Reports, 0
}
