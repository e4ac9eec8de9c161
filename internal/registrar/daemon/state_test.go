package daemon

import "testing"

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
