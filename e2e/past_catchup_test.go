//go:build linux

package e2e_test

import (
	"bytes"
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var catchUpSize = flag.Int64("past.catchup", 0, "let a registrar catch up with a history of so many MiB")

// fillHistory writes runs until the history in dir has that size, and returns some of them. Every tenth has a large result.
func fillHistory(t *testing.T, dir string, size int64) (some []identity.UUID) {
	s := store.Open(store.Config{Dir: dir, Size: 2*size + store.MinSize})
	defer s.Close()
	for s.Status().Bytes < size {
		var entries []*store.Entry
		for i := range 500 {
			r := &journal.RunRecord{Run: journal.Run{ID: identity.New(), By: "alice", State: journal.RunOK, Since: time.Now(), Ended: time.Now()}}
			r.Args = []byte(`{"args":["photos/2030/00000001.jpg"]}`)
			if i%10 == 0 {
				r.Result = bytes.Repeat([]byte("1"), 32<<10)
			}
			entries = append(entries, &store.Entry{Record: r, Source: store.FromReport})
		}
		if err := s.Write(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
		some = append(some, entries[0].ID())
	}
	return some
}

func TestPast_isCopiedWithinTheMemoryOfTheChart(t *testing.T) {
	if *catchUpSize == 0 {
		t.Skip("takes minutes, and three times the size on disk; give -past.catchup 2048")
	}
	dir := t.TempDir()
	some := fillHistory(t, dir, *catchUpSize<<20)
	env := []string{fmt.Sprintf("GOMEMLIMIT=%dKiB", chartMemory/4*3)}
	flags := []string{"--queue-for", "s", "--history-size", fmt.Sprint(2**catchUpSize+256, "MiB")}
	gossip := testkit.FreeAddr(t)
	first := &backlogged{args: append(flags, "--name", "r0", "--state-dir", dir, "--gossip", gossip)}
	first.serve(t)
	all := []*backlogged{first}
	added := 0
	for _, name := range []string{"r1", "r2"} {
		r := serveWith(t, env, bin, append(flags, "--name", name, "--state-dir", t.TempDir(), "--join", gossip)...)
		all = append(all, &backlogged{registrar: r})
		begun := time.Now()
		for ; !r.isReady(); <-time.After(10 * time.Millisecond) {
			if time.Since(begun) > stepTimeout+time.Duration(*catchUpSize)*time.Second {
				t.Fatalf("%s does not catch up", name)
			}
			if name == "r2" && first.add(soon(t), int64(added)) == nil { // Before that, there is no majority.
				added++
			}
		}
		t.Logf("%s has caught up after %v, while %d runs were queued; %s", name, time.Since(begun).Round(time.Millisecond), added, loadavg())
	}
	for i, b := range all {
		b.checkMemory(fmt.Sprint("r", i))
	}
	first.stop(syscall.SIGKILL)
	last := &queueCluster{T: t, registrars: []*registrar{all[2].registrar}}
	if waiting := last.status("s").Waiting; waiting < added || added == 0 {
		t.Errorf("%d of %d runs wait", waiting, added)
	}
	for _, id := range some {
		testkit.Retry(t, func() error { return exchange(soon(t), "GET", all[2].HTTP+"/v1/runs/"+id.String()+"/output", "") })
	}
}
