package pool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// likeNPM runs films.cjs as npm and tsx would: it keeps descriptors 3 and 4, and does not pass them on.
const likeNPM = `require("node:child_process").spawnSync(process.execPath, ["films.cjs"], { stdio: "inherit" })`

// startsItself adds an endpoint to films that runs the worker's program with the variable of a worker.
const startsItself = `serve({
  again: () => require("node:child_process").spawnSync(process.execPath, [__filename],
    { env: { TANDEM_WORKER: "1" }, encoding: "utf8" }).stderr,`

func TestPool_nodeJSBelowALauncher(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	// Another user can neither open the pipes nor mark them without the node's help.
	for name, user := range map[string]string{"same user": "", "another user": "60970-60971"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := withProgram(t, nodeJS(t), strings.Replace(films, "serve({", startsItself, 1))
			cfg.Command = []string{"nodejs", "-e", likeNPM}
			cfg.User, cfg.Ladder = user, quick
			for _, name := range []string{"..", ".", "films.cjs", "worker.cjs"} {
				if err := os.Chmod(filepath.Join(cfg.Dir, name), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			s := open(t, needs(t, cfg))
			s.wantHelperApart()
			got, err := cluster.Func[any, string]("again").Call(s.ctx(), s.to, nil)
			if err != nil || !strings.Contains(got, "Error: another process already is this worker") {
				t.Errorf("a child that serves prints %q, %v, want a refusal", got, err)
			}
			if pid := cancelAfterFirst[int](s, "deaf"); !dead(pid) {
				t.Errorf("worker %d is left", pid)
			}
		})
	}
}
