package unattended

import (
	"testing"
	"time"
)

func TestClock_countsOnlyTimeInWhichTheClientCouldAttach(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, c := range map[string]struct {
		limit       time.Duration
		isCut       bool
		access      Access
		step, total time.Duration
		want        time.Duration
	}{
		"all is well":                  {60 * s, false, Open, s, 20 * s, 40 * s},
		"the time is up":               {60 * s, false, Open, s, 61 * s, 0},
		"U1, no server":                {60 * s, false, NoServer, s, time.Hour, 60 * s},
		"U1, a frozen observer":        {60 * s, false, Open, time.Hour, time.Hour, 59 * s},
		"U2, no gateway":               {60 * s, false, NoGateway, s, MaxGatewayAway, 60 * s},
		"U2, a gateway that stays out": {60 * s, false, NoGateway, s, MaxGatewayAway + 60*s, 0},
		"U3, after a server":           {s, false, NoServer, s, s, Reconnect},
		"U3, after a gateway":          {s, false, NoGateway, s, s, Reconnect},
		"U4":                           {s, true, Open, s, s, Notice - s},
	} {
		clock := Start(c.limit, c.isCut)
		for range c.total / c.step {
			clock.Pass(c.step, c.access)
		}
		if got := clock.Left(); got != c.want {
			t.Errorf("%s: %v are left, want %v", name, got, c.want)
		}
	}
}

func TestClock_U5_runsOutOnABadLink(t *testing.T) {
	t.Parallel()
	lossy, slow := Start(time.Minute, false), Start(time.Minute, false)
	for range (time.Minute + MaxAdded) / time.Second {
		if lossy.Left() == 0 || slow.Left() == 0 {
			t.Fatalf("%v and %v are left, want both to go on", lossy.Left(), slow.Left())
		}
		lossy.Pass(time.Second, NoServer)
		lossy.Pass(time.Second, Open)
		slow.Pass(2*MaxStep, Open)
	}
	if lossy.Left() != 0 || slow.Left() != 0 {
		t.Errorf("%v and %v are left, want nothing", lossy.Left(), slow.Left())
	}
}
