package transport

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/reconnect"
)

func TestEndsDiffer(t *testing.T) {
	t.Parallel()
	local, remote := &net.TCPAddr{IP: net.IP{10, 0, 0, 1}, Port: 50000}, &net.TCPAddr{IP: net.IP{10, 0, 0, 2}, Port: 4222}
	for name, c := range map[string]struct {
		clientIP, greeting string
		want               bool
	}{
		"plain":                  {"10.0.0.1", `INFO {"port":4222} `, false},
		"another client address": {"10.0.0.2", `INFO {"port":4222} `, true},
		"another port":           {"10.0.0.1", `INFO {"port":4223} `, true},
		"TLS first":              {"10.0.0.1", "\x16\x03\x03", false},
		"nothing is said":        {"", `INFO {}`, false},
		"an endless line":        {"", "INFO" + strings.Repeat(" ", maxGreeting) + `{"port":1}`, false},
	} {
		var g greeting
		for _, b := range []byte(c.greeting + "\r\nPING\r\n") {
			g.add([]byte{b})
		}
		if got := endsDiffer(local, remote, net.ParseIP(c.clientIP), g.port); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAnnounceMove_isToldAndTakenBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var bus NATS
		var notice reconnectNotice
		want := func(when string, isSent, says bool) {
			if got := notice.update(time.Now(), reconnect.IsExpected(&bus)); got != isSent || notice.mayReconnect != says {
				t.Errorf("%s: sent %v and told %v, want %v and %v", when, got, notice.mayReconnect, isSent, says)
			}
		}
		want("before", false, false)
		time.Sleep(bus.announceMove())
		want("at the move", true, true)
		want("with the next message", false, true)
		time.Sleep(noticeInterval)
		want("in case it was lost", true, true)
		time.Sleep(moveWindow)
		want("afterwards", true, false)
	})
}

// Otherwise each new call to a node that has long been dead would wait for its return.
func TestTable_lossOfALinkEndsTheWaitForAReconnect(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*table, *peer){
		"forget": (*table).forget,
		"giveUp": func(tab *table, p *peer) { tab.giveUp(p, ErrGone) },
	} {
		tab, node := newTable("r", identity.UUID{1}, time.Hour), identity.UUID{2}
		tab.recordNotice(time.Now(), node, true)
		lose(tab, tab.peers[node])
		if tab.peers[node].mayReconnect {
			t.Errorf("after %s, the peer is still expected back", name)
		}
	}
}
