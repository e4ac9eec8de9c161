//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// fakePython is the flag for a Python that takes an app for a file with its settings.
const fakePython = "--python=testdata/python.sh"

// writeApp writes the settings of an app to a file in dir. Its pool has value in appVar, and a tool for each name.
func writeApp(t *testing.T, dir, pool, value, allow string, names ...string) (file string) {
	t.Helper()
	var tools []string
	for _, name := range names {
		const input = `{"properties":{"name":{"$ref":"#/$defs/name"}},"$defs":{"name":{"type":"string"}}}`
		tools = append(tools, fmt.Sprintf(`%q:{"description":%q,"actor":%q,"endpoint":"getenv","input":%s}`, name, value, pool, input))
	}
	settings := strings.Replace(appPool(t, value), "{", `{"allow":[`+allow+`],`, 1)
	file = filepath.Join(dir, pool+".json")
	succeed(t, os.WriteFile(file, fmt.Appendf(nil, `{"pools":{%q:%s},"tools":{%s}}`+"\n", pool, settings, strings.Join(tools, ",")), 0o600))
	return file
}

func TestServe_findsTheClusterOfItsMachine(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	b := a.withHome()
	app := func(pool string) string { return writeApp(t, a.dir, pool, "1", "") }
	b.expect(5, `has joined none\n  hint: .*td local.*td token join`, "start", fakePython, app("none"))

	server := a.start(append([]string{"server"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	first := []*program{
		a.start("start", fakePython, app("at-server")),
		b.start("start", fakePython, app("one"), "--join", join[1], "--token", join[3]),
		b.start("start", fakePython, app("two"), "--join", join[1], "--token", join[3]),
	}
	for _, p := range first {
		p.prints(1, `"serving apps"`)
	}
	b.start("join", fakePython, "--app", app("joined")).prints(1, `"joined the cluster"`)
	b.start("start", fakePython, app("later"), "--workers=2", "--concurrency=3").prints(1, `"serving apps"`)
	a.expect(0, `(?s)\nat-server .*\njoined .*\nlater .*\none .*\ntwo `, "actors")
	a.expect(0, `^"?3"?\n$`, "exec", "later/getenv", "--json", `{"name":"TANDEM_WORKER_CONCURRENCY"}`)
}

func TestServe_bringsToolsToTheGatewayOfAnotherNode(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, `tools: {taken: {description: own, actor: echo, endpoint: echo}}`).withHome()
	hidden := writeApp(t, l.dir, "hidden", "1", `"nobody"`, "secret")
	local := l.start("local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"), fakePython, "--app", writeApp(t, l.dir, "near", "0", "", "near"))
	gateway := local.prints(1, `export TANDEM_GATEWAY=(\S+)`)[1]
	changed := make(chan struct{}, 100)
	client := mcp.NewClient(&mcp.Implementation{Name: "agent"}, &mcp.ClientOptions{
		ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { changed <- struct{}{} },
	})
	agent, err := client.Connect(t.Context(), &mcp.StreamableClientTransport{Endpoint: gateway + "/mcp"}, nil)
	succeed(t, err)
	defer agent.Close()
	lists := func(want string) {
		t.Helper()
		testkit.Retry(t, func() error {
			list, err := agent.ListTools(soon(t), nil)
			succeed(t, err)
			got := ""
			for _, tool := range list.Tools {
				got += tool.Name + ":" + tool.Description + " "
			}
			if got != want {
				return fmt.Errorf("the tools are %q, want %q", got, want)
			}
			return nil
		})
	}
	answers := func(arguments, want string) {
		t.Helper()
		result, err := agent.CallTool(soon(t), &mcp.CallToolParams{Name: "env", Arguments: json.RawMessage(arguments)})
		succeed(t, err)
		if got := result.Content[0].(*mcp.TextContent).Text; !strings.HasPrefix(got, want) {
			t.Errorf("with %s, the tool answers %q, want %q", arguments, got, want)
		}
	}
	lists("near:0 taken:own ")

	app := writeApp(t, l.dir, "app", "1", "", "env", "taken")
	serve := l.start("start", fakePython, app, hidden)
	lists("env:1 near:0 taken:own ")
	answers(`{"name":"`+appVar+`"}`, "1")
	answers(`{"name":1}`, "the arguments do not fit")

	// While the workers stay, so do their tools.
	writeApp(t, l.dir, "app", "2", "", "other")
	serve.signal(syscall.SIGUSR1)
	serve.prints(1, `"settings reloaded".*no pool has changed`)
	lists("env:1 near:0 taken:own ")
	answers(`{"name":"`+appVar+`"}`, "1")

	succeed(t, os.Remove(app))
	serve.signal(syscall.SIGUSR2)
	serve.prints(1, `"reload failed".*could not load it.*app\.json`)
	writeApp(t, l.dir, "app", "2", "", "env")
	serve.signal(syscall.SIGUSR2)
	serve.prints(2, `"settings reloaded"`)
	succeed(t, os.Remove(app))
	serve.signal(syscall.SIGUSR1)
	serve.prints(2, `"settings reloaded".*no pool has changed`)
	lists("env:2 near:0 taken:own ")
	answers(`{"name":"`+appVar+`"}`, "2")

	if code := serve.stop(syscall.SIGTERM); code != 0 {
		t.Errorf("serve exits %d, want 0", code)
	}
	lists("near:0 taken:own ")
	testkit.Receive(t, "a notification", changed)

	l.start("start", fakePython, writeApp(t, l.dir, "app", "3", "", "env"))
	answers(`{"name":"`+appVar+`"}`, "3") // The call waits for the restart.
}
