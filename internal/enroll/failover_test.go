package enroll

import (
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

func TestEnroll_leavesAServerThatCannotUseItsState(t *testing.T) {
	t.Parallel()
	good := newServer(t, "a", nil)
	self := *good.self.Load()
	self.NATS = self.API // Any open port will do.
	if err := good.Announce(self); err != nil {
		t.Fatal(err)
	}
	token := good.mint(Join)
	bad := newServer(t, "b", must(good.client.Enroll(t.Context(), JoinServer, good.mint(JoinServer))))
	if err := os.WriteFile(filepath.Join(bad.State.dir, ledgerFile), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := ClientAt(bad.client.Addr, good.State.Pin())
	c.Applicant = NewApplicant("w1", nil)
	if _, err := c.Enroll(t.Context(), Join, token); !IsServerFault(err) {
		t.Fatalf("the damaged server answers %v", err)
	}
	info := must(c.Info(t.Context()))
	if grant, _ := c.JoinAnother(t.Context(), &info, "x"+token); grant != nil {
		t.Error("a wrong token is accepted")
	}
	if grant, route := c.JoinAnother(t.Context(), &info, token); grant == nil || route.Addr != good.client.Addr {
		t.Errorf("it has not joined at the other server: %+v", route)
	}

	var turn atomic.Int32
	c.Addr = serve(t, good.State.dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		[]*fixture{bad, good}[turn.Add(1)%2].At(PortAPI).Handler.ServeHTTP(w, r)
	}))
	if _, err := c.Enroll(t.Context(), Join, token); err != nil {
		t.Errorf("behind a load balancer: %v", err)
	}
	if n := len(good.State.Roster().Machines); n != 1 {
		t.Errorf("the cluster has %d machines", n)
	}
}
