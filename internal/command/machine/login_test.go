package machine

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
)

func TestLogin_keepsTheAddressThatItWasGiven(t *testing.T) {
	t.Parallel()
	const given = "https://a:9443"
	const first, second = "https://a:8400", "https://b:8400"
	servers := []enroll.Server{{Host: "a", API: 8400, Gateway: 8080}, {Host: "b", API: 8400, Gateway: 8080, HasOnePort: true}}
	for _, c := range []struct {
		port       enroll.Port
		isFronted  bool
		gateway    string
		registrars []string
	}{
		{enroll.PortAll, false, given + "/gateway", []string{given, second}},
		{enroll.PortAll, true, given + "/gateway", []string{given}},
		{enroll.PortGateway, false, given, []string{first, second}},
		{enroll.PortGateway, true, given, nil},
		{enroll.PortAPI, false, "https://a:8080", []string{given, second}},
		{"", false, "https://a:8080", []string{first, second}},
	} {
		got := reachedAt("a:9443", &enroll.Info{Servers: servers, Port: c.port, Authority: "ours", IsFronted: c.isFronted}, "token")
		if got.Gateway != c.gateway || !slices.Equal(got.Registrars, c.registrars) || (got.CA == "") != c.isFronted {
			t.Errorf("%+v: got %+v", c, got)
		}
		further := []string{"https://b:8080"}
		if c.port == enroll.PortAll {
			further = []string{second + "/gateway"}
		}
		if c.isFronted && (got.Gateways != nil || got.AnyName) || !c.isFronted && !slices.Equal(got.Gateways, further) {
			t.Errorf("%+v: it fails over to %v, and accepts any name: %t", c, got.Gateways, got.AnyName)
		}
	}
}

func TestLogin_takesTheGatewayPortOfAServerThatHasNoOther(t *testing.T) {
	t.Parallel()
	servers := []enroll.Server{{Host: "a", API: 8400, HasOnePort: true}, {Host: "b", API: 8400, Gateway: 8080}}
	got := reachedAt("a:8400", &enroll.Info{Servers: servers, Port: enroll.PortAll, Authority: "ours"}, "token")
	if !slices.Equal(got.Gateways, []string{"https://b:8080"}) {
		t.Errorf("it fails over to %v", got.Gateways)
	}
}
