package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// FromEnv returns the Config that the environment asks for. The program may change it before [Start],
// which also reports wrong variables. An empty variable counts as unset.
//
//	TANDEM_CLUSTER              Join
//	TANDEM_JOIN_TOKEN           Token; TANDEM_JOIN_TOKEN_FILE may name a file with it
//	TANDEM_STATE_DIR            StateDir
//	TANDEM_KEYS                 Keys
//	TANDEM_NATS_CREDS           Credentials
//	TANDEM_NAME                 Name; likewise OWNER, REALM, RING and DIRECT
//	TANDEM_LIMITS_CANCEL_GRACE  CancelGrace; likewise LINK_TIMEOUT, MAX_TASKS, MAX_MESSAGE and BUFFER
//
// Without TANDEM_CLUSTER, it takes the first of these clusters, as "tandem start" does:
//
//  1. the one whose keys are in TANDEM_STATE_DIR
//  2. that of "tandem local", while that command runs
//  3. with TANDEM_KEYS or TANDEM_NATS_CREDS, the one at the default port of NATS on this machine
//  4. the one that this machine has joined with "tandem join"
//  5. that of "tandem server" on this machine
//
// If there is none, Start fails with [ErrUnreachable]; the node never forms a cluster by itself. If the
// program sets Join, Peer or Bus, nothing of the cluster that was found is used.
func FromEnv() Config {
	s, badLimits := nodeenv.Read()
	token, badToken := nodeenv.JoinToken()
	c := Config{
		Name: s.Name, Owner: s.Owner, Join: usertext.Env("TANDEM_CLUSTER"), Token: token, StateDir: usertext.EnvDir("TANDEM_STATE_DIR"),
		Keys: usertext.Env("TANDEM_KEYS"), Credentials: usertext.Env("TANDEM_NATS_CREDS"), Realm: usertext.Env("TANDEM_REALM"),
		Ring: usertext.Env("TANDEM_RING"), Direct: usertext.Env("TANDEM_DIRECT"),
		CancelGrace: s.CancelGrace, LinkTimeout: s.LinkTimeout, MaxTasks: s.MaxTasks, MaxMessage: s.MaxMessage,
	}
	if s.Buffer > 0 {
		c.Buffer = Buffer{Size: s.Buffer, Overrun: OverrunAdapts}
	}
	c.env.mistake = errors.Join(badLimits, badToken)
	if c.Join == "" {
		return c.withFound()
	}
	if !strings.Contains(c.Join, "://") && c.Keys == "" && c.hasJoinedBefore() { // It needs its token only once.
		c.Join = "https://" + c.Join
	}
	return c
}

// An environment is what FromEnv leaves for Start.
type environment struct {
	mistake  error            // in the variables
	found    membership.Found // the fields that are from no variable
	notFound error            // why there are none
}

// hasJoinedBefore reports whether StateDir has the key of a machine.
func (c Config) hasJoinedBefore() bool {
	if c.StateDir == "" {
		return false
	}
	_, err := enroll.OpenMember(c.StateDir)
	return err == nil
}

// withFound returns c with the cluster that this machine knows.
func (c Config) withFound() Config {
	found, err := c.findCluster()
	if err != nil {
		c.env.notFound = usererr.ForProgram(err)
		return c
	}
	if c.hasJoinedBefore() { // The key is the node's own.
		found.Keys = ""
	} else if found.Keys == enroll.KeysIn(c.StateDir) { // The directory is that of a server.
		c.StateDir = ""
	}
	c.env.found, c.Join = found, found.Join
	c.Keys, c.Realm = cmp.Or(found.Keys, c.Keys), cmp.Or(c.Realm, found.Realm)
	return c
}

// findCluster looks for a cluster in the order that FromEnv gives.
func (c Config) findCluster() (membership.Found, error) {
	if c.StateDir != "" {
		if found, err := membership.FindIn(c.StateDir); !errors.Is(err, enroll.ErrNoState) {
			return found, err
		}
	}
	if c.Token != "" {
		return membership.Found{}, fmt.Errorf("%w: a join token needs the address of its server: set $TANDEM_CLUSTER", ErrMisuse)
	}
	return membership.Find(c.Keys != "" || c.Credentials != "")
}

// settleEnv returns the errors of FromEnv that still matter. If the program has chosen another cluster since, the result
// lacks the settings of the one that was found, whose keys must not go elsewhere.
func (c Config) settleEnv() (Config, error) {
	found := c.env.found
	if c.Token != "" && c.Keys == found.Keys {
		c.Keys = ""
	}
	if c.Join == found.Join && c.Peer == nil && c.Bus == nil {
		return c, cmp.Or(c.env.mistake, c.env.notFound)
	}
	if c.Join == found.Join {
		c.Join = ""
	}
	if c.Keys == found.Keys {
		c.Keys = ""
	}
	if c.Realm == found.Realm {
		c.Realm = ""
	}
	return c, c.env.mistake
}
