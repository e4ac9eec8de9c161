package integration_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
)

func TestPage_leadsToAnAbsentMachine(t *testing.T) {
	t.Parallel()
	all := []machines.Machine{
		{Name: "a-server", Key: machines.ServerKey, State: machines.Up, Address: "10.0.0.1", Versions: []string{"0.4.0"}, LastSeen: time.Now()},
		{
			Name: "<b>gpu", ID: "1a2b3c4d", Key: machines.OwnKey, State: machines.Absent, Address: "10.0.0.7", Versions: []string{"0.4.0"},
			LastSeen: time.Now().Add(-50 * time.Hour), Pools: []enroll.MachinePool{{Name: "shop", Code: "9f86d081"}},
			Nodes: []identity.NodeID{{Name: "<i>shop", UUID: identity.New()}},
		},
	}
	site := withAnswers(t, map[string]func(*http.Request) any{
		"/v1/machines":  func(*http.Request) any { return httpapi.Machines{Machines: all} },
		"/dashboard/me": func(*http.Request) any { return map[string]any{"now": time.Now(), "cluster": true, "machines": true} },
	})
	p := open(t, site)
	p.Lacks("main", "a-server")
	p.Click("#attention a", "<b>gpu")
	p.Shows("main", "absent", "2 d ago", "10.0.0.7", "shop 9f86d081", "remove 1a2b3c4d")
	p.Keep("_one")
	p.Click(".facts a", "<i>shop")
	p.Shows("h1", "<i>shop")
	p.Shows("main", "10.0.0.7", "No node has this name now.")
	for _, path := range []string{"/nodes", "/machines"} {
		p.Go(site + path + "?filter=shop")
		p.Shows("#menu [aria-current]", "Machines")
		p.Counts("#machines tbody tr", 2)
		p.Until(`document.querySelector("#filter").value === "shop"`)
	}
	p.Keep("_all")
	p.Type("A-SERVER\r", "#find input")
	p.Shows("#names", "Machine a-server")
}
