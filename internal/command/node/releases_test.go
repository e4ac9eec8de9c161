//go:build unix

package node

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// Settings files of both releases mean what they meant, and their jobs still inherit the node's variables.
func TestSettings_ofEarlierReleasesWorkUnchanged(t *testing.T) {
	testkit.WithoutSettings(t)
	t.Setenv("INHERITED", "from the node")
	for _, release := range []string{"testdata/first-release", "testdata/second-release"} {
		then, err := os.ReadFile(release + ".txt")
		if err != nil || len(then) == 0 {
			t.Fatalf("%s.txt is empty: %v", release, err)
		}
		var out bytes.Buffer
		cli.Run(t.Context(), root(), []string{"config", "--config", release + ".yaml"}, &out, &out)
		now := strings.Join(strings.Fields(out.String()), " ")
		for row := range strings.Lines(string(then)) {
			if !strings.Contains(now, strings.TrimSpace(row)) {
				t.Fatalf("node config lacks the row %s%s", row, &out)
			}
		}
		r := new(options)
		if _, err := r.read(release + ".yaml"); err != nil {
			t.Fatal(err)
		}
		if got := outputOf(t, r.Pools["program"]); !slices.Equal(got, []string{"hello", "from the node", "/"}) {
			t.Errorf("%s: the job prints %q", release, got)
		}
	}
}

// outputOf starts a pool, and returns the lines of one job.
func outputOf(t *testing.T, cfg pool.Config) (output []string) {
	t.Helper()
	ctx := testkit.Soon(t)
	n, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	running := poolset.New(n, slog.New(slog.DiscardHandler))
	err = running.Start(ctx, poolset.Configs{"program": cfg})
	defer func() { _ = running.Stop(ctx, runner.ErrStopping) }()
	if err != nil {
		t.Fatal(err)
	}
	const other = cluster.Task[pool.Run, any, cluster.None, string, any]("other")
	program, err := n.Find(ctx, "program")
	if err != nil {
		t.Fatal(err)
	}
	_, err = other.Open(ctx, program, pool.Run{}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			output = append(output, line)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return output
}
