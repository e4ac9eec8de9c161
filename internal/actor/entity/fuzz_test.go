package entity

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

func FuzzRequest_startsNothingForARefusedCaller(f *testing.F) {
	for _, key := range []string{"cart", "a:b/%%\xff", strings.Repeat("k", identity.MaxName)} {
		seed, _ := value.Marshal(request{Key: []byte(key), Arg: []byte{1}})
		f.Add(seed)
	}
	node := &engine.Node{Host: new(driver.Host)}
	node.Cfg.Logger = slog.New(slog.DiscardHandler)
	f.Fuzz(func(t *testing.T, data []byte) {
		k := &hosted{Kind: Kind{Name: "kind"}, host: NewHost(node)}
		k.Allow = func(identity.ActorID) bool { return false }
		k.host.kinds[k.Name] = k
		var peer driver.Peer
		result, err := k.endpoint().Func(t.Context(), peer, data)
		var r request
		if value.Unmarshal(data, &r) != nil {
			if !errors.As(err, new(*fault.BadMessage)) {
				t.Errorf("a damaged request: got %v", err)
			}
			return
		}
		var a answer
		key := string(r.Key)
		if value.Unmarshal(result, &a) != nil || a.Verdict != denied || len(k.host.entities) > 0 {
			t.Errorf("key %q: got %+v, %v", key, a, err)
		}
		if route := Parse(Address(k.Name, key)); route == nil || route.Key != key || identity.CheckName(route.Name) != nil {
			t.Errorf("key %q has the route %+v", key, route)
		}
	})
}
