package transport

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestBrokers_formerAddressesExpire(t *testing.T) {
	b, now := newBrokers("nats://given"), time.Unix(1e9, 0)
	for _, step := range []struct {
		after       time.Duration
		named, want []string
	}{
		{0, []string{"nats://given:4222", "nats://old:1", "nats://stays:1"}, []string{"nats://given:4222", "nats://old:1", "nats://stays:1"}},
		{learnedTTL - 1, []string{"nats://stays:1"}, []string{"nats://given:4222", "nats://stays:1", "nats://old:1"}},
		{1, []string{"nats://new:1"}, []string{"nats://given:4222", "nats://new:1", "nats://stays:1"}},
	} {
		now = now.Add(step.after)
		b.learn(now, step.named)
		if !slices.Equal(b.all(), step.want) {
			t.Errorf("after %v were named: %v, want %v", step.named, b.all(), step.want)
		}
	}
}

// However many learned addresses are silent, they cost one timeout together, and nats.go does not get them.
func TestBrokers_silentAddressesAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBrokers("nats://user:secret@given:1")
		for i := range 2 * maxLearned {
			b.learn(time.Now(), []string{fmt.Sprintf("nats://former-%d:1", i), "nats://alive:1"})
		}
		began := time.Now()
		got := b.reachable(func(addr string) error {
			if addr == "alive:1" {
				return nil
			}
			<-time.After(connectTimeout)
			return os.ErrDeadlineExceeded
		})
		want := []string{"nats://user:secret@given:1", "nats://user:secret@alive:1"}
		if !slices.Equal(got, want) || time.Since(began) > connectTimeout {
			t.Errorf("got %v after %v of virtual time, want %v", got, time.Since(began), want)
		}
	})
}
