package actorcontext

import (
	"strings"
	"testing"
	"time"
)

var (
	born   = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	limits = Limits{Silence: 4 * time.Second, Refusal: time.Second, Grace: 10 * time.Second}
)

func after(d time.Duration) time.Time { return born.Add(d) }

// H-02, H-20: only an echo is a sign of life, and silence is measured from the
// last one, to the moment.
func TestLink_H02_H20_silenceIsLoss(t *testing.T) {
	l := NewLink(born)
	if l.HeardSince(born) {
		t.Error("heard before the first echo")
	}
	if why := l.Lost(after(limits.Silence-1), limits); why != "" {
		t.Errorf("lost early: %q", why)
	}
	if why := l.Lost(after(limits.Silence), limits); why != "no echo for 4s" {
		t.Errorf("silent: %q", why)
	}
	l.Heard(after(3 * time.Second))
	if !l.HeardSince(after(time.Second)) || l.HeardSince(after(3*time.Second)) {
		t.Error("an echo at 3s: heard since 1s, and not since 3s")
	}
	if why := l.Lost(after(6*time.Second), limits); why != "" {
		t.Errorf("lost 3s after an echo: %q", why)
	}
	if why := l.Lost(after(8*time.Second), limits); why != "no echo for 5s" {
		t.Errorf("5s after an echo: %q", why)
	}
}

// H-02: an acknowledgment is as good as an echo, unless something later says otherwise.
func TestLink_H02_acknowledgmentsAreLife(t *testing.T) {
	l := NewLink(born)
	l.Acknowledged(after(3 * time.Second))
	l.Acknowledged(after(2 * time.Second)) // Late news.
	if why := l.Lost(after(7*time.Second-1), limits); why != "" {
		t.Errorf("lost %q, less than 4s after an acknowledgment", why)
	}
	if why := l.Lost(after(7*time.Second), limits); why != "no echo for 4s" {
		t.Errorf("lost %q, 4s after the last acknowledgment", why)
	}
	l.Refused(after(5 * time.Second))
	l.Acknowledged(after(4 * time.Second))
	if !l.IsRefused() {
		t.Error("an acknowledgment from before undoes a refusal")
	}
	l.Acknowledged(after(6 * time.Second))
	if l.IsRefused() {
		t.Error("refused, although it has acknowledged something since")
	}
}

// H-23: a peer without a subscription is lost sooner, counted from the first refusal since the last echo.
func TestLink_H23_refusalIsFaster(t *testing.T) {
	l := NewLink(born)
	l.Refused(after(time.Second))
	l.Refused(after(1900 * time.Millisecond))
	if !l.IsRefused() || l.Lost(after(2*time.Second-1), limits) != "" {
		t.Errorf("refused %v, lost early: %q", l.IsRefused(), l.Lost(after(2*time.Second-1), limits))
	}
	if why := l.Lost(after(2*time.Second), limits); why != "it can no longer be reached" {
		t.Errorf("refused for a second: %q", why)
	}
	l.Heard(after(1950 * time.Millisecond))
	if l.IsRefused() || l.Lost(after(3*time.Second), limits) != "" {
		t.Errorf("after an echo: refused %v, %q", l.IsRefused(), l.Lost(after(3*time.Second), limits))
	}
	l.Refused(after(3 * time.Second))
	if why := l.Lost(after(4*time.Second), limits); why == "" {
		t.Error("refused again for a second, and not lost")
	}
}

// H-18: while this node's own connection is away silence is no evidence, up to
// the grace. The peer may have lost the same broker, and has the same grace, or the whole
// of Silence if that is longer.
func TestLink_H18_ownBlipIsNoEvidence(t *testing.T) {
	l := NewLink(born)
	l.Refused(after(500 * time.Millisecond))
	l.Connected(after(time.Second), false)
	l.Connected(after(2*time.Second), false) // Since the first time.
	if why := l.Lost(after(11*time.Second-1), limits); why != "" {
		t.Errorf("lost within the grace: %q", why)
	}
	if why := l.Lost(after(11*time.Second), limits); why != "this node has had no connection for 10s" {
		t.Errorf("past the grace: %q", why)
	}
	l.Connected(after(9*time.Second), true)
	l.Connected(after(10*time.Second), true) // Nothing new.
	if why := l.Lost(after(13*time.Second-1), limits); why != "" || l.IsRefused() {
		t.Errorf("lost right after the reconnect: %q", why)
	}
	if why := l.Lost(after(13*time.Second), limits); !strings.HasPrefix(why, "no echo") {
		t.Errorf("silent since the reconnect: %q", why)
	}
}

func TestLink_H18_peersHaveTheSameGrace(t *testing.T) {
	l := NewLink(born)
	l.Connected(after(time.Second), false)
	l.Connected(after(2*time.Second), true) // Sooner than the peer.
	if why := l.Lost(after(11*time.Second-1), limits); why != "" {
		t.Errorf("lost while the peer may be connecting: %q", why)
	}
	if why := l.Lost(after(11*time.Second), limits); why != "no echo for 9s" {
		t.Errorf("when the peer has given up, too: %q", why)
	}
}

// H-18: after a reconnect the peer may not be back yet, so a refusal says
// little until its next echo.
func TestLink_H18_refusalsAfterAReconnect(t *testing.T) {
	l := NewLink(born)
	l.Connected(after(time.Second), false)
	l.Connected(after(2*time.Second), true)
	l.Refused(after(2 * time.Second))
	if why := l.Lost(after(5*time.Second), limits); l.IsRefused() || why != "" {
		t.Errorf("a refusal right after the reconnect: %q", why)
	}
	l.Heard(after(5 * time.Second))
	l.Refused(after(5 * time.Second))
	if why := l.Lost(after(6*time.Second), limits); why == "" {
		t.Error("a second of refusals after an echo, and not lost")
	}
}

// H-18: a direct connection outlasts the loss of the broker for a moment. Its echoes do not add to the grace.
func TestLink_H18_echoesDoNotReplaceTheBroker(t *testing.T) {
	l := NewLink(born)
	l.Connected(after(time.Second), false)
	l.Heard(after(3 * time.Second))
	l.Connected(after(3*time.Second), false)
	if why := l.Lost(after(11*time.Second), limits); why != "this node has had no connection for 10s" {
		t.Errorf("past the grace: %q", why)
	}
}

// H-18: a connection that comes back only for a moment begins the grace again if the peer was heard.
func TestLink_H18_secondLossHasItsOwnGrace(t *testing.T) {
	for _, isHeard := range []bool{false, true} {
		l := NewLink(born)
		l.Connected(after(time.Second), false)
		if isHeard {
			l.Heard(after(9 * time.Second))
		}
		l.Restored(after(10 * time.Second))
		l.Connected(after(10*time.Second), false)
		if why := l.Lost(after(11*time.Second), limits); (why == "") != isHeard {
			t.Errorf("heard %v: Lost() = %q", isHeard, why)
		}
	}
}

// Brokers drop a client that stalls, which ends its subscription. That must not shorten a long timeout.
func TestLink_aRefusalAfterAStallWaitsForTheTimeout(t *testing.T) {
	begun, long := time.Unix(1e9, 0), Limits{Silence: 30 * time.Second, Refusal: time.Second, Grace: 30 * time.Second}
	for refusedAfter, lostAfter := range map[time.Duration]time.Duration{time.Second: 2 * time.Second, 6 * time.Second: 30 * time.Second} {
		l := NewLink(begun)
		l.Refused(begun.Add(refusedAfter))
		if at := begun.Add(lostAfter); l.Lost(at.Add(-1), long) != "" || l.Lost(at, long) == "" {
			t.Errorf("refused after %v: not lost after exactly %v", refusedAfter, lostAfter)
		}
	}
}
