//go:build unix

package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// valuesSource has the programs of the three languages, from the root of the module.
const valuesSource = "./e2e/testdata/values"

// A valuesRelease has those programs, with the libraries of one release.
type valuesRelease struct {
	name, commands, dir, python, node string
	hasGo                             bool     // Go queues runs since 0.6.0.
	env                               []string // For all its programs.
}

// prepareValues builds the programs for rows with the source at root. commands is the directory of that release's commands.
func prepareValues(t *testing.T, rows []*valueRow, name, root, commands string) *valuesRelease {
	t.Helper()
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	r := &valuesRelease{name: name, commands: commands, dir: t.TempDir(), python: pythons[len(pythons)-1]}
	if err := exec.CommandContext(soon(t), r.python, "-c", "import pydantic; list[int]").Run(); err != nil {
		t.Skipf("needs Python 3.9 with pydantic: %s: %v", r.python, err)
	}
	var err error
	if r.node, err = exec.LookPath("nodejs"); err != nil {
		t.Skip("needs nodejs")
	}
	modules := absolute(t, "../node_modules")
	if _, err := os.Stat(filepath.Join(modules, "typescript")); err != nil {
		t.Skip("needs the TypeScript compiler: run npm ci in the root of the repository")
	}
	succeed(t, os.CopyFS(r.dir, os.DirFS(filepath.Join("..", valuesSource))))
	succeed(t, os.CopyFS(r.dir, os.DirFS(filepath.Join(root, "clients/python/src"))))
	runBuildStep(t, root, "cp", "worker/worker.py", filepath.Join(r.dir, "tandem"))
	runBuildStep(t, root, "cp", "worker/worker.cjs", r.dir)
	runBuildStep(t, root, r.node, filepath.Join(modules, "typescript/bin/tsc"), "-p", "clients/typescript", "--noCheck",
		"--declaration", "false", "--typeRoots", filepath.Join(modules, "@types"), "--outDir", filepath.Join(r.dir, "client"))
	writeSettings(t, filepath.Join(r.dir, "package.json"), `{"type": "module"}`)
	writeSettings(t, filepath.Join(r.dir, "rows.json"), rowsForScripts(t, rows))
	pools := fmt.Sprintf("pools:\n  typescript-worker: {command: [%q, values.cjs], dir: ., workers: 1, concurrency: 16, start_timeout: 3m}\n", r.node)
	if _, err := os.Stat(filepath.Join(root, "service")); err == nil {
		r.buildGo(t, rows, root)
		pools += "  go-worker: {command: [./values, worker], dir: ., workers: 1, concurrency: 16, start_timeout: 3m}\n"
	}
	writeSettings(t, filepath.Join(r.dir, "node.yaml"), pools)
	return r
}

func (r *valuesRelease) buildGo(t *testing.T, rows []*valueRow, root string) {
	t.Helper()
	writeSettings(t, filepath.Join(r.dir, "rows.go"), rowsForGo(rows))
	files := map[string]string{}
	for _, name := range []string{"main.go", "rows.go"} {
		files[absolute(t, filepath.Join(root, valuesSource, name))] = filepath.Join(r.dir, name)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": files})
	succeed(t, err)
	writeSettings(t, filepath.Join(r.dir, "overlay.json"), string(overlay))
	runBuildStep(t, root, "go", "build", "-buildvcs=false", "-ldflags=-w", "-overlay", filepath.Join(r.dir, "overlay.json"), "-o", r.dir, valuesSource)
	r.hasGo = true
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	succeed(t, err)
	return path
}

// A valuesCluster is one server, which keeps its state and its ports when it starts again.
type valuesCluster struct {
	*testing.T
	admin       []string // The variables of the user who has started the server, and so is logged in.
	ports       []string
	addr, token string
	server      *program
	described   sync.Map // The outcome of each valueOrder that describes.
}

func newValuesCluster(t *testing.T, r *valuesRelease) *valuesCluster {
	t.Helper()
	c := &valuesCluster{T: t, admin: newHome(t), ports: slices.Clone(freePorts)}
	for _, flag := range []string{"--http=", "--gateway=", "--nats-listen="} {
		c.ports = append(c.ports, flag+testkit.FreeAddr(t))
	}
	c.startServer(r)
	join := c.server.prints(1, `^  tandem join (\S+) --token (\S+)$`)
	c.addr, c.token = join[1], join[2]
	return c
}

func (c *valuesCluster) startServer(r *valuesRelease) {
	c.server = c.start(r, c.admin, filepath.Join(r.commands, "tandem"), append([]string{"server", "--name=server"}, c.ports...)...)
}

func (c *valuesCluster) start(r *valuesRelease, env []string, name string, args ...string) *program {
	cmd := exec.Command(name, args...)
	cmd.Dir = r.dir
	return launch(c.T, slices.Concat(env, r.env), cmd)
}

// joining returns the variables of a new machine.
func (c *valuesCluster) joining(home []string, name string) []string {
	return slices.Concat(home, []string{
		"TANDEM_CLUSTER=" + c.addr, "TANDEM_JOIN_TOKEN=" + c.token, "TANDEM_NAME=" + name,
		"TANDEM_STATE_DIR=" + c.TempDir(), "TANDEM_DIRECT=" + anyPort,
	})
}

// startActors starts the valueActors of a release, and returns a function that drains them.
func (c *valuesCluster) startActors(r *valuesRelease) (drain func()) {
	c.Helper()
	pools := c.start(r, append(newHome(c.T), "TANDEM_JOIN_TOKEN="+c.token), filepath.Join(r.commands, "tandem"), "join", c.addr,
		"--name", "pools-"+r.name, "--config", "node.yaml", "--python", r.python, "--app", "values_app:app")
	all := []*program{pools}
	if r.hasGo {
		all = append(all, c.start(r, c.joining(newHome(c.T), "actor-"+r.name), "./values", "actor"))
		all[1].prints(1, `service ready`)
		pools.prints(1, `actor registered.*go-worker`)
	}
	pools.prints(1, `actor registered.*typescript-worker`)
	pools.prints(1, `actor registered.*python-app`)
	return func() {
		for _, p := range all {
			p.stop(syscall.SIGTERM)
		}
	}
}

// startSenders starts the valueSenders of a release.
func (c *valuesCluster) startSenders(r *valuesRelease) *senders {
	c.Helper()
	s := &senders{valuesCluster: c, addrs: map[string]string{}, programs: map[string]*program{
		"python":     c.start(r, c.admin, r.python, "values_app.py"),
		"typescript": c.start(r, c.admin, r.node, "values.cjs", "sender"),
	}}
	if r.hasGo {
		s.programs["go"] = c.start(r, c.joining(c.admin, "senders-"+r.name), "./values", "senders")
	}
	for language, p := range s.programs {
		s.addrs[language] = p.prints(1, `takes orders at (\S+)`)[1]
	}
	return s
}
