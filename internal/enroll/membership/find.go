package membership

import (
	"errors"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Found is a cluster that this machine knows. Its fields are those of cluster.Config.
type Found struct{ Join, Keys, Realm string }

// Find returns the cluster of "tandem local", or else the one that this machine has joined or serves. hasLogin says that the
// caller has keys or credentials, which are then for the default address of NATS.
func Find(hasLogin bool) (Found, error) {
	if local, ok, err := logins.RunningLocal(); ok || err != nil {
		return Found{Join: local.NATS, Keys: local.Keys, Realm: local.Realm}, err
	}
	if hasLogin {
		return Found{Join: "nats://127.0.0.1:4222"}, nil
	}
	dirs, _ := DefaultDirs() // A user without a home has only those of the system.
	for _, dir := range dirs {
		if found, err := FindIn(dir); !errors.Is(err, enroll.ErrNoState) {
			return found, err
		}
	}
	const hint = "start one with: tandem local; or set $TANDEM_CLUSTER to a server, and $TANDEM_JOIN_TOKEN to what it prints with: tandem token join"
	return Found{}, usererr.Errorf(usererr.Unreachable, hint, "no cluster is named, none runs on this machine, and this machine has joined none")
}

// FindIn returns the cluster of a state directory. The error matches [enroll.ErrNoState] if it has none.
func FindIn(dir string) (Found, error) {
	m, err := enroll.OpenMember(dir)
	switch {
	case err == nil:
		return Found{Join: "https://" + m.Address(), Keys: enroll.KeysIn(dir)}, nil
	case !enroll.IsServer(dir):
		return Found{}, usererr.ExplainKeys(err)
	}
	self, err := enroll.SelfIn(dir)
	if err != nil {
		return Found{}, usererr.Errorf(usererr.Unreachable, "start it with: tandem server", "the server of this machine has not started yet: %w", err)
	}
	return Found{Join: "tls://" + self.At(self.NATS), Keys: enroll.KeysIn(dir)}, nil
}
