//go:build linux

package server_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

func TestLongCopies_leaveNothingBehind(t *testing.T) {
	starts := 100 * testkit.Long(t)
	c := newCopies(t)
	stays := start(t, c.cfg)
	c.watch(stays)
	const atOnce = 4
	c.comeAndGo(stays, atOnce)
	before, sealedBefore := c.remains(stays), c.sealedBytes()
	for n := atOnce; n < starts && !t.Failed(); n += atOnce {
		c.comeAndGo(stays, atOnce)
	}
	c.compareStarts(stays, atOnce)
	// The seals of a killed copy stay for a minute, and the next renewal removes them.
	noError(t, sleep.For(t.Context(), time.Minute))
	testkit.Retry(t, func() error {
		if sealed := c.sealedBytes(); sealed > sealedBefore {
			return fmt.Errorf("the shared rows have grown from %d to %d bytes", sealedBefore, sealed)
		}
		if after := c.remains(stays); after != before {
			return fmt.Errorf("after %d starts:\n%s\nafter %d:\n%s", atOnce, before, starts, after)
		}
		return nil
	})
	t.Logf("there remain %d sealed bytes, and:\n%s", c.sealedBytes(), before)
}

// compareStarts logs how long n starts take here and in a new cluster. The two take turns, so the load is the same.
func (c *copies) compareStarts(stays *server.Server, n int) {
	fresh := newCopies(c.t)
	first := start(c.t, fresh.cfg)
	var used, unused [7]time.Duration
	for i := range used {
		used[i], unused[i] = c.comeAndGo(stays, n), fresh.comeAndGo(first, n)
	}
	slices.Sort(used[:])
	slices.Sort(unused[:])
	c.t.Logf("%d starts at once take %v, and %v in a new cluster (medians)", n, used[len(used)/2], unused[len(unused)/2])
}

func (c *copies) sealedBytes() int {
	n, err := strconv.Atoi(pgtest.Exec(c.t, c.cfg.Database, "SELECT sum(length(sealed)) FROM tandem_shared"))
	noError(c.t, err)
	return n
}

// comeAndGo starts n copies, has them work, and stops every other in order. It kills the rest, and returns how long the
// starts took.
func (c *copies) comeAndGo(stays *server.Server, n int) (took time.Duration) {
	c.t.Run("copies", func(t *testing.T) { // Its end removes their directories.
		round := copies{t: t, cfg: c.cfg}
		begun := time.Now()
		all := make([]*process, n)
		for i := range all {
			all[i] = round.startProcess()
		}
		for _, p := range all {
			p.url()
		}
		took = time.Since(begun)
		// A repeatable run would leave the tombstone of its retry, which ages with the history, and would count as a note.
		greeter := stays.Node().Named("greeter")
		run, err := Greet.Queue(testkit.Soon(t), greeter, "Ann", cluster.RunOptions{AtMostOnce: true})
		noError(t, err)
		awaitGreeting(t, greeter, run.ID())
		for i, p := range all {
			noError(t, p.Process.Signal([]syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[i%2]))
		}
		for i := 0; i < n; i += 2 {
			all[i].exits(0)
		}
	})
	return took
}

// remains waits until only stays is left, and describes all that could grow with the other copies. The history of runs
// and events has its own limits, and so have the tombstones of the registry.
func (c *copies) remains(stays *server.Server) string {
	c.t.Helper()
	c.areWell(stays.URL())
	c.haveRows(1)
	api := c.api(stays.URL())
	testkit.Retry(c.t, func() error {
		s, err := api.Status(c.t.Context())
		if len(s.Members) != 1 || s.Known != 1 || s.Nodes+s.Suspects != 1 {
			return errors.Join(err, fmt.Errorf("the registrar knows %d others, %d nodes and %d suspects", s.Known-1, s.Nodes, s.Suspects))
		}
		return err
	})
	ledger, err := server.StateOf(stays).Ledger()
	noError(c.t, err)
	text, err := json.Marshal(ledger)
	noError(c.t, err)
	machines, err := api.Machines(c.t.Context())
	noError(c.t, err)
	counts := fmt.Sprintf("ledger: %d bytes\nmachines: %d\nnotes and cancels: %d\n", len(text), len(machines.Machines), c.notesAndCancels())
	return counts + pgtest.Exec(c.t, c.cfg.Database, `
		SELECT concat_ws(E'\n',
			'shared: ' || (SELECT count(*) FROM tandem_shared),
			'voter: ' || (SELECT count(*) FROM tandem_voter),
			'accounts: ' || (SELECT count(*) FROM tandem_accounts),
			'meta: ' || (SELECT cardinality(cluster) + cardinality(witnesses) FROM tandem_meta))`)
}

// notesAndCancels leaves out the segments of the dispatcher. On a busy machine its terms change, and it keeps the last 256.
// It also leaves out the summaries of cancels, which age with the history, as their events do.
func (c *copies) notesAndCancels() (n int) {
	heads := pgtest.Exec(c.t, c.cfg.Database, `SELECT string_agg(encode(head, 'hex'), ' ') FROM tandem_entries WHERE kind NOT IN ('run', 'event')`)
	for text := range strings.FieldsSeq(heads) {
		var head struct {
			Entry *store.Entry `cbor:"1,keyasint"`
		}
		data, err := hex.DecodeString(text)
		noError(c.t, errors.Join(err, store.Unmarshal(data, &head)))
		if !head.Entry.IsNote(store.NoteSegment) && !head.Entry.IsNote(store.NoteCancelSummary) {
			n++
		}
	}
	return n
}

func TestLongCopies_twentyFitTheUsualLimitOfConnections(t *testing.T) {
	testkit.Long(t)
	database := pgtest.Start(t, "")
	c := newCopies(t)
	c.cfg.Database = database.URL(t)
	connections := func(during time.Duration) (least, most int) {
		var all []int
		for begun := time.Now(); time.Since(begun) < during && sleep.For(t.Context(), 250*time.Millisecond) == nil; {
			n, err := strconv.Atoi(database.Admin(t, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'tandem'"))
			noError(t, err)
			all = append(all, n)
		}
		return slices.Min(all), slices.Max(all)
	}
	first := start(t, c.cfg)
	least, most := connections(8 * time.Second)
	t.Logf("one idle copy, which leads and votes, has %d to %d connections", least, most)

	var load sync.WaitGroup
	busy, stop := context.WithCancel(t.Context())
	for range 32 {
		load.Go(func() {
			for busy.Err() == nil {
				if run, err := Greet.Queue(busy, first.Node().Named("greeter"), "Ann", cluster.RunOptions{}); err == nil {
					_, _ = run.Wait(busy) // Only the load matters.
				}
			}
		})
	}
	least, most = connections(5 * time.Second)
	stop()
	load.Wait()
	t.Logf("when busy, it has %d to %d", least, most)

	database.Admin(t, "ALTER ROLE tandem CONNECTION LIMIT 97") // Superusers have the others.
	for n := 2; n <= 20; n++ {
		c.startProcess().url()
		if n%5 == 0 {
			least, most = connections(5 * time.Second)
			t.Logf("%d copies have %d to %d", n, least, most)
		}
	}
	least, most = connections(10 * time.Second)
	t.Logf("twenty idle copies have %d to %d", least, most)
	if least >= 90 {
		t.Error("they leave no room")
	}
	queueGreeting(t, first.Node().Named("greeter"))
}
