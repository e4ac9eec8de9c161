package daemon

import (
	"net/http"
	"testing"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

func TestDashboardAddress_isOneThatUsersReach(t *testing.T) {
	t.Parallel()
	const all, alone = "[::]:8400", "127.0.0.1:7946"
	server := web.Mount{Handler: http.NotFoundHandler()}
	for _, tt := range []struct {
		cfg                  Config
		listening, gossip    string
		isEncrypted, isLocal bool
		want                 weblink.Base
	}{
		{Config{HTTP: "127.0.0.1:0"}, "127.0.0.1:41234", alone, false, true, "http://127.0.0.1:41234"},
		{Config{HTTP: "127.0.0.1:8400", Advertise: "a.example"}, "127.0.0.1:8400", alone, false, true, "http://127.0.0.1:8400"},
		{Config{HTTP: "laptop:8400"}, "127.0.1.1:8400", alone, false, true, "http://laptop:8400"},
		{Config{HTTP: "a.example:8400", Advertise: "10.0.0.1"}, "192.0.2.1:8400", alone, true, false, "https://a.example:8400"},
		{Config{HTTP: ":8400", Advertise: "fd00::1"}, all, alone, false, false, "http://[fd00::1]:8400"},
		{Config{HTTP: "0.0.0.0:8400"}, all, "10.0.0.1:7946", false, false, "http://10.0.0.1:8400"},
		{Config{HTTP: ":8400"}, all, alone, false, true, "http://127.0.0.1:8400"},
		{Config{HTTP: ":8400"}, all, "0.0.0.0:7946", false, false, ""},
		{Config{HTTP: "10.0.0.1:8400", Advertise: "a.example", Enrolling: server}, "10.0.0.1:8400", alone, true, false, "https://a.example:8400"},
		{Config{HTTP: ":8400", DashboardURL: "http://localhost:9000/t/"}, all, alone, true, false, "http://localhost:9000/t"},
		{Config{HTTP: ":8400", DashboardURL: NoLinks}, all, "10.0.0.1:7946", false, false, ""},
	} {
		if got := tt.cfg.dashboardAddress(tt.listening, tt.gossip, tt.isEncrypted); got.Base != tt.want || got.IsLocal != tt.isLocal {
			t.Errorf("HTTP %q, Advertise %q, gossip %q: got %+v, want %q and IsLocal %v", tt.cfg.HTTP, tt.cfg.Advertise, tt.gossip, got, tt.want, tt.isLocal)
		}
	}
}
