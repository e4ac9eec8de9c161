package daemon

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestLabel_tellsClustersApart(t *testing.T) {
	t.Parallel()
	const fixed, other = "127.0.0.1:1", "127.0.0.1:2"
	for name, c := range map[string]struct {
		a, b   Config
		isSame bool
	}{
		"changed ports":     {Config{NATSListen: fixed}, Config{NATSListen: fixed, HTTP: other, Gossip: other}, true},
		"changed password":  {Config{NATS: "nats://u:1@a,nats://b"}, Config{NATS: "nats://b,nats://u:2@a"}, true},
		"built-in NATS":     {Config{NATSListen: fixed}, Config{NATSListen: other}, false},
		"external NATS":     {Config{NATS: fixed}, Config{NATS: other}, false},
		"free NATS, gossip": {Config{NATSListen: anyPort, Gossip: fixed}, Config{NATSListen: anyPort, Gossip: other}, false},
		"free NATS, HTTP":   {Config{NATSListen: anyPort, HTTP: fixed}, Config{NATSListen: anyPort, HTTP: other}, false},
		"name":              {Config{}, Config{Name: "b"}, false},
		"realm":             {Config{}, Config{Realm: "b"}, false},
		"keys":              {Config{}, Config{Keys: "b"}, false},
		"credentials":       {Config{}, Config{Credentials: "b"}, false},
	} {
		a := c.a.label(Ready{NATSURL: c.a.NATS + c.a.NATSListen})
		b := c.b.label(Ready{NATSURL: c.b.NATS + c.b.NATSListen})
		if (a == b) != c.isSame {
			t.Errorf("%s: got %+v and %+v, want equal: %v", name, a, b, c.isSame)
		}
	}
}

func TestLabel_tellsNewKeysFromRotatedOnes(t *testing.T) {
	t.Parallel()
	c := Config{Keys: newKeys(t)}
	first := c.label(Ready{})
	for _, step := range []keys.Step{keys.Add, keys.Use, keys.Drop} {
		if err := keys.Change(c.Keys, step); err != nil || c.label(Ready{}) != first {
			t.Errorf("a rotation changes the label (%v)", err)
		}
	}
	if err := errors.Join(os.RemoveAll(c.Keys), keys.Create(c.Keys)); err != nil || c.label(Ready{}) == first {
		t.Errorf("new keys keep the label (%v)", err)
	}
}

func TestAlone_endsItsDoubt(t *testing.T) {
	t.Parallel()
	join := []string{"other"}
	for name, c := range map[string]struct {
		cfg  Config
		age  time.Duration
		want bool
	}{
		"others may return":   {Config{}, returnTimeout / 2, false},
		"nobody has returned": {Config{}, returnTimeout, true},
		"joins":               {Config{Join: join}, time.Hour, false},
		"one voter, joining":  {Config{Join: join, Voters: 1}, 0, false},
		"one voter, no peers": {Config{Voters: 1}, 0, true},
		"one voter":           {Config{Join: join, Voters: 1}, joinTimeout, true},
	} {
		r := &registrar{cfg: c.cfg, hasDefaultDir: true}
		g := r.alone(history.Group{Size: 1, Voters: c.cfg.Voters}, c.age)
		if got := g.Voters > 0 && g.Size == 1; got != c.want {
			t.Errorf("%s: it goes on alone: %v, want %v", name, got, c.want)
		}
		r.hasDefaultDir = false
		g = r.alone(history.Group{Size: 1, Voters: c.cfg.Voters}, c.age)
		if got, want := g.Voters > 0 && g.Size == 1, c.cfg.Join == nil && c.cfg.Voters == 1; got != want {
			t.Errorf("%s: it goes on alone with --state-dir: %v, want %v", name, got, want)
		}
	}
}
