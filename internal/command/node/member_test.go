package node

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A shell may have this variable for its nodes, while scripts in it use a cluster in the default realm.
func TestMember_ignoresTheRealmOfNodes(t *testing.T) {
	t.Setenv("TANDEM_REALM", "blue")
	if m := addMember(new(cobra.Command)); m.Realm != identity.DefaultRealm {
		t.Errorf("the realm is %q", m.Realm)
	}
}

// The default logger writes to the standard error of a command, which is that of its job. The test takes that logger, and
// so is not parallel.
func TestMember_passesNoWarningsToTheDefaultLogger(t *testing.T) {
	var out testkit.Log
	defer log.SetOutput(log.Writer())
	defer log.SetFlags(log.Flags())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, nil)))
	m := addMember(new(cobra.Command))
	m.URL = startRegistry(t)
	for name, start := range map[string]func(context.Context) (*cluster.Node, error){
		"in-a-command": m.start,
		"in-a-program": func(ctx context.Context) (*cluster.Node, error) {
			return cluster.Start(ctx, cluster.Config{Join: m.URL})
		},
	} {
		n, err := start(testkit.Soon(t))
		if err != nil {
			t.Fatal(err)
		}
		_, err = n.Spawn(testkit.Soon(t), name, cluster.Func[any, int]("empty").Serve(nil)) // The node warns of the nil.
		if err := errors.Join(err, n.Close()); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "the warning of the program", func() bool { return strings.Contains(out.String(), "in-a-program") })
	if strings.Contains(out.String(), "in-a-command") {
		t.Errorf("the command has logged:\n%s", out.String())
	}
}
