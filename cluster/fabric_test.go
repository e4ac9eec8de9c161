package cluster_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A node says in its log where it is, but not who it is there.
func TestNode_logsNoPassword(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"me:secret", "secret"} {
		var log testkit.Log
		url := strings.Replace(startNATS(t), "://", "://"+login+"@", 1)
		n, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: url, Logger: log.Logger()})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		if text := log.String(); !strings.Contains(text, "node up") || strings.Contains(text, "secret") {
			t.Errorf("the node logs %s", text)
		}
	}
}
