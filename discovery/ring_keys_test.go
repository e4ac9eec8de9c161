package discovery

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

func keysOf(text string) (keys [][]byte) {
	for _, b := range []byte(text) {
		keys = append(keys, bytes.Repeat([]byte{b}, 32))
	}
	return keys
}

// Whatever the keys were, they become what they shall be, while others read them.
func TestFollow_anyKeysToAny(t *testing.T) {
	for _, from := range []string{"a", "ab", "abc"} {
		for _, to := range []string{"a", "b", "ab", "ba", "bc", "cb", "c", "cab", "xy"} {
			ring, err := memberlist.NewKeyring(nil, keysOf(from)[0])
			if err != nil {
				t.Fatal(err)
			}
			if err := syncKeys(ring, keysOf(from)); err != nil {
				t.Fatal(err)
			}
			var reader sync.WaitGroup
			reader.Go(func() {
				for range 20 {
					for _, key := range ring.GetKeys() {
						if len(key) != 32 || key[0] != key[31] {
							t.Errorf("a reader sees %v", key)
						}
					}
				}
			})
			err = syncKeys(ring, keysOf(to))
			reader.Wait()
			if err != nil || !slices.EqualFunc(ring.GetKeys(), keysOf(to), bytes.Equal) {
				t.Errorf("%s to %s: %v, %v", from, to, ring.GetKeys(), err)
			}
		}
	}
}

// Keys are replaced in three steps, which each registrar notices at another time,
// and nobody loses anybody. Then the old key is good for nothing, which is told.
func TestGossip_newKeysWithoutASplit(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		var keys [3]atomic.Pointer[[][]byte]
		var rs [3]*testRegistrar
		var log testkit.Log
		first := ""
		for i := range rs {
			old := keysOf("a")
			keys[i].Store(&old)
			cfg := GossipConfig{transport: net.Join(), Keys: func() [][]byte { return *keys[i].Load() }}
			if first != "" {
				cfg.Seeds = []string{first}
			}
			rs[i] = newWorld(w.T).registrarOf(RegistrarConfig{Gossip: &cfg, Logger: log.Logger()})
			first = rs[0].GossipAddr()
		}
		wait(10 * time.Second)
		for _, step := range []string{"ab", "ba", "b"} {
			for i := range rs {
				news := keysOf(step)
				keys[i].Store(&news)
				for range 20 {
					wait(400 * time.Millisecond)
					for _, r := range rs {
						if got := len(r.Status().Members); got != 3 {
							t.Fatalf("step %s at registrar %d: one sees %d members", step, i, got)
						}
					}
				}
			}
		}
		if text := log.String(); strings.Contains(text, "other keys") {
			t.Errorf("somebody was not understood: %s", text)
		}
		late := newWorld(w.T).registrar(&GossipConfig{transport: net.Join(), Seeds: []string{first}, Keys: func() [][]byte { return keysOf("a") }})
		wait(20 * time.Second)
		if here, there := len(late.Status().Members), len(rs[0].Status().Members); here != 1 || there != 3 {
			t.Errorf("with the old key one sees %d members, and the others %d; want 1 and 3", here, there)
		}
		if err := late.Ready(); err == nil || !strings.Contains(err.Error(), "other keys") {
			t.Errorf("with the old key, one is ready: %v", err)
		}
		if err := rs[0].Ready(); err != nil {
			t.Errorf("the others: %v", err)
		}
		if text := log.String(); !strings.Contains(text, "gossip from a process with other keys") {
			t.Errorf("that somebody has other keys is not told: %s", text)
		}
	})
}
