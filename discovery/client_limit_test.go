package discovery

import (
	"testing"
	"time"
)

func TestActorLimit_isThatOfTheOldestRegistrar(t *testing.T) {
	t.Parallel()
	var l actorLimit
	for i, ack := range []struct {
		at        time.Duration
		takesMore bool
		want      int
	}{
		{0, true, maxEntries},
		{0, false, oldMaxEntries},
		{oldRegistrarTTL, true, oldMaxEntries},
		{oldRegistrarTTL + 1, true, maxEntries},
	} {
		l.record(epoch.Add(ack.at), ack.takesMore)
		if got := l.get(); got != ack.want {
			t.Errorf("after acknowledgment %d, the limit is %d, want %d", i, got, ack.want)
		}
	}
}
