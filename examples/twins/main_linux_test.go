package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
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
	chores []string
}

// Each fault hits a copy that has a busy twin, and that has queued reminders for all twins.
func TestLongTwins_keepTheirStateAndReminders(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := copies.Start(t)
	all := c.Live()
	idle := newDevice(c, c.Faults[0].Victim) // Only its reminder starts it again, many faults later.
	idle.remind(t, c.Faults[0].Victim, "late", 40*time.Second)

	var devices []*device
	for _, f := range c.Faults {
		devices = append(devices, newDevice(c, f.Victim))
		for _, d := range devices {
			d.remind(t, f.Victim, f.Name, 2*time.Second)
		}
		reportDuring(t, f, devices)
		for _, d := range devices {
			d.check(t, f)
		}
	}

	testkit.Eventually(t, "the late reminder fires", func() bool { return idle.firings(all, "late") > 0 })
	for _, d := range append(devices, idle) {
		d.awaitChores(t)
		for _, chore := range d.chores {
			if n := d.firings(all, chore); n != 1 {
				t.Errorf("the reminder %q of %s has fired %d times", chore, d.id, n)
			}
		}
		t.Logf("%s has %d of %d reports, and %d reminders", d.id, d.known, d.last, len(d.chores))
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

func (d *device) remind(t *testing.T, at *copies.Copy, chore string, delay time.Duration) {
	_, err := at.Ask(http.MethodPost, "/devices/"+d.id+"/reminders", fmt.Sprint("chore=", chore, "&in=", delay))
	check(t, err)
	d.chores = append(d.chores, chore)
}

// firings counts the calls of a reminder's handler. The state would hide a repeat.
func (d *device) firings(all []*copies.Copy, chore string) (n int) {
	for _, c := range all {
		n += strings.Count(c.Log.String(), fmt.Sprintf("%q is due for %q", chore, d.id))
	}
	return n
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
				d.last++
				d.sent++
				if _, err := d.home.Ask(http.MethodPost, "/devices/"+d.id+"/reports", fmt.Sprint("celsius=", d.last)); err != nil {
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

// awaitChores returns the state of the twin as soon as it has all chores. The call comes after all reports.
func (d *device) awaitChores(t *testing.T) (state State) {
	testkit.Retry(t, func() error {
		body, err := d.home.Ask(http.MethodGet, "/devices/"+d.id, "")
		if err != nil {
			return err
		}
		state = State{}
		check(t, json.Unmarshal(body, &state))
		for _, chore := range d.chores {
			if !state.Due[chore] {
				return fmt.Errorf("%q is not due for %s: %+v", chore, d.id, state)
			}
		}
		return nil
	})
	return state
}

// check counts the reports after f. A drain loses none, a short freeze only those on their way, and a crash the unsaved.
func (d *device) check(t *testing.T, f copies.Fault) {
	state := d.awaitChores(t)
	least, most := d.known, d.known+d.sent
	switch {
	case f.IsCrash:
		least = d.saved
	case f.Signal == syscall.SIGTERM:
		least = most
	}
	if state.Reports < least || state.Reports > most {
		t.Errorf("%s: %s has %d reports, want %d to %d", f.Name, d.id, state.Reports, least, most)
	}
	if state.Reports == most && state.Celsius != float64(d.last) {
		t.Errorf("%s: %s has the temperature %v, but has last reported %d", f.Name, d.id, state.Celsius, d.last)
	}
	if !f.IsCrash {
		d.saved = d.known // The reminder has saved at least these.
	}
	d.known, d.sent = state.Reports, 0
}
