package main

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/copies"
)

func TestMain(m *testing.M) { copies.Main(m, main) }

// A talk is a room in which one user says 0, 1, 2 and so on.
type talk struct {
	room    string
	home    *copies.Copy
	results []error // of each line; one that has failed may still have been published
	readers []*reader
}

// A reader is one request for the lines of a room. It never subscribes again.
type reader struct {
	at    *copies.Copy
	shown testkit.Log
	last  atomic.Int64 // the latest line
	// The test has checked so many bytes of shown, and all lines before next.
	checked, next int
}

// Each fault hits a copy that has a busy room, and readers of all rooms.
func TestLongChat_showsEachLineOnceOrTheGap(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := copies.Start(t)
	floodFrozen(t, c, c.Faults[0].Victim)
	talks := []*talk{newTalk(t, c, c.Home, c.Live()...)}
	for _, f := range c.Faults {
		talks = append(talks, newTalk(t, c, f.Victim, c.Live()...))
		talkDuring(t, f, talks)
		var all gaps
		for _, k := range talks {
			k.check(t, f, &all)
		}
		t.Logf("%+v", all)
	}
}

// floodFrozen says more than the 64 MiB that are kept for a reader at a frozen copy.
func floodFrozen(t *testing.T, c *copies.Cluster, frozen *copies.Copy) {
	k := newTalk(t, c, c.Home, frozen)
	frozen.Signal(syscall.SIGSTOP)
	for range 360 {
		if err := k.say(256 << 10); err != nil {
			t.Fatal(err)
		}
	}
	frozen.Signal(syscall.SIGCONT)
	var all gaps
	k.check(t, copies.Fault{Name: "flood a frozen node"}, &all)
	t.Logf("flood: %+v", all)
	if all.counted == 0 {
		t.Error("the reader has not lagged, so no count was checked")
	}
}

// newTalk opens a room at host, with a reader at each of readersAt.
func newTalk(t *testing.T, c *copies.Cluster, host *copies.Copy, readersAt ...*copies.Copy) *talk {
	k := &talk{home: c.Home}
	k.room = c.KeyAt(host, func(key string) error {
		_, err := c.Home.Ask(http.MethodPost, "/rooms/"+key, "user=ann&text=anybody")
		return err
	})
	for _, at := range readersAt {
		resp, err := http.Get("http://" + at.Addr + "/rooms/" + k.room) // It returns with the welcome.
		if err != nil {
			t.Fatal(err)
		}
		r := &reader{at: at, checked: len("* welcome\n")}
		k.readers = append(k.readers, r)
		var wg sync.WaitGroup
		t.Cleanup(wg.Wait)
		wg.Go(func() {
			defer resp.Body.Close()
			r.read(bufio.NewReader(resp.Body))
		})
	}
	return k
}

// read keeps the whole lines of body, without their padding.
func (r *reader) read(body *bufio.Reader) {
	for {
		text, err := body.ReadString('\n')
		if err != nil {
			return
		}
		fmt.Fprintln(&r.shown, strings.TrimRight(text, "!\n"))
		if n, ok := number(text, "ann: %d"); ok {
			r.last.Store(int64(n))
		}
	}
}

func number(text, format string) (n int, ok bool) {
	_, err := fmt.Sscanf(text, format, &n)
	return n, err == nil
}

func (k *talk) say(padding int) error {
	form := fmt.Sprint("user=ann&text=", len(k.results), strings.Repeat("!", padding))
	_, err := k.home.Ask(http.MethodPost, "/rooms/"+k.room, form)
	k.results = append(k.results, err)
	return err
}

// talkDuring applies f while all rooms are busy.
func talkDuring(t *testing.T, f copies.Fault, talks []*talk) {
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, k := range talks {
		wg.Go(func() {
			for ; ctx.Err() == nil; <-time.After(30 * time.Millisecond) {
				if err := k.say(0); err != nil && f.KeepsLinks {
					t.Errorf("%s: %v", f.Name, err)
				}
			}
		})
	}
	<-time.After(300 * time.Millisecond)
	f.Apply()
	<-time.After(300 * time.Millisecond)
}

// gaps sums up what readers were shown: lines, missed lines that were counted, and warnings without a count.
type gaps struct{ lines, counted, warnings int }

// check says a last line, waits until the readers have it, and checks what they were shown since the previous fault.
func (k *talk) check(t *testing.T, f copies.Fault, all *gaps) {
	testkit.Retry(t, func() error { return k.say(0) })
	var left []*reader
	for _, r := range k.readers {
		who := fmt.Sprintf("%s: the reader of %s at %s", f.Name, k.room, r.at.Name)
		if r.at != f.Victim || f.Signal == syscall.SIGSTOP {
			testkit.Eventually(t, who+" has the last line", func() bool { return int(r.last.Load()) == len(k.results)-1 })
			left = append(left, r)
		} else if f.Signal == syscall.SIGTERM {
			const goodbye = "* goodbye: this server is stopping"
			testkit.Eventually(t, who+" gets a goodbye", func() bool { return strings.Contains(r.shown.String(), goodbye) })
		}
		if err := r.check(k.results, f.IsCrash, all); err != nil {
			t.Fatalf("%s: %v", who, err)
		}
	}
	k.readers = left
}

// check returns the first line that is repeated, out of order, or after a gap with a wrong count. Only after a crash may a
// gap have no count.
func (r *reader) check(results []error, isCrash bool, all *gaps) error {
	missed, isWarned := 0, false
	end := r.checked
	for text := range strings.Lines(r.shown.String()[end:]) {
		end += len(text)
		count, isCount := number(text, "* you have missed %d lines")
		n, isLine := number(text, "ann: %d")
		switch {
		case isCount:
			missed += count
			all.counted += count
		case isCrash && text == "* you may have missed lines\n":
			isWarned = true
			all.warnings++
		case strings.HasPrefix(text, "* goodbye"):
			return nil
		case !isLine || n < r.next:
			return fmt.Errorf("got %q after line %d", text, r.next-1)
		default:
			if missed > n-r.next || (missed < successes(results[r.next:n]) && !isWarned) {
				return fmt.Errorf("got line %d after line %d, and was told of %d between them", n, r.next-1, missed)
			}
			r.checked, r.next = end, n+1
			missed, isWarned = 0, false
			all.lines++
		}
	}
	return nil
}

func successes(results []error) (n int) {
	for _, err := range results {
		if err == nil {
			n++
		}
	}
	return n
}
