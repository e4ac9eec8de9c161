package broker_test

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport/broker"
)

func TestBroker_ownUserOnlyRefusesOthers(t *testing.T) {
	t.Parallel()
	b := start(t, broker.Config{OwnUserOnly: true})
	dial(t, b)
	for _, tt := range []struct {
		uid        int
		send, want string
	}{
		{os.Geteuid(), `CONNECT {"verbose":false}` + "\r\nPING\r\n", "PONG"},
		{testkit.OtherUser, `CONNECT {"verbose":false}` + "\r\nPING\r\n", "-ERR 'Authorization Violation'"},
		{testkit.OtherUser, "PING\r\n", "-ERR 'Authorization Violation'"},
	} {
		c := testkit.DialAs(t, tt.uid, b.Addr())
		fmt.Fprint(c, tt.send)
		lines := bufio.NewReader(c)
		lines.ReadString('\n') // INFO
		if got, err := lines.ReadString('\n'); strings.TrimSpace(got) != tt.want {
			t.Errorf("user %d sends %q and gets %q, %v; want %q", tt.uid, tt.send, got, err, tt.want)
		}
	}
}

func TestStart_ownUserOnlyExcludesOtherWaysIn(t *testing.T) {
	t.Parallel()
	for _, cfg := range []broker.Config{{Host: "0.0.0.0"}, {Doorman: new(fakeDoorman)}} {
		cfg.OwnUserOnly = true
		if b, err := broker.Start(testkit.Soon(t), cfg); err == nil {
			b.Close()
			t.Errorf("a broker starts with %+v", cfg)
		}
	}
}
