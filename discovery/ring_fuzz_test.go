package discovery

import (
	"encoding/json"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
)

func FuzzRingMeta_changesNeitherIDNorAddress(f *testing.F) {
	id := identity.UUID{15: 1}
	f.Add(string(must.Get(json.Marshal(ringMeta{"a", RoleRegistrar}))))
	f.Add(`{"n":"a","r":"node","addr":"b.example:1"}`)
	f.Fuzz(func(t *testing.T, meta string) {
		p := peer{name: id.String(), addr: "a.example:1", meta: meta}
		if m, ok := p.member(); ok && (m.ID != id || m.Addr != p.addr || !json.Valid([]byte(meta))) {
			t.Errorf("got the member %+v", m)
		}
		p.name = "stranger"
		if m, ok := p.member(); ok {
			t.Errorf("a process without a uuid is the member %+v", m)
		}
	})
}
