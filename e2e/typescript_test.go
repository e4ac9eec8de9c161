//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// npmTimeout bounds each run of npm or of Node.js. It says nothing about speed.
const npmTimeout = 10 * time.Minute

// typescriptPools are the pools that the tests need beside those of docs/typescript.md.
const typescriptPools = `
  probe: {command: [nodejs, probe.mjs], dir: ., concurrency: 64, ladder: {ask: 1m}, inherit: ["*", TANDEM_TOKEN_FILE]}
  caller: {command: [nodejs, caller.mjs], dir: ., workers: 1, concurrency: 8, calls: [probe]}
  owned: {command: [nodejs, caller.mjs], dir: ., workers: 1, calls: [probe], owner: admin}
  sh: {command: [sh, -c], protocol: lines, workers: 16, accept: {send: true, fetch: true}}
`

// importMap is a page from which tests import the package.
const importMap = `<script type="importmap">
{"imports": {"tandem-actors": "/node_modules/tandem-actors/clients/typescript/dist/index.js"}}</script>`

// The npm package, installed from its tarball outside the checkout, passes its tests in Node.js and in Chromium. They
// are in clients/typescript/test, and include the examples of docs/typescript.md.
func TestTypeScript(t *testing.T) {
	for _, name := range []string{"nodejs", "npm", "gzip"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip("needs " + name)
		}
	}
	if _, err := os.Stat("../node_modules/typescript"); err != nil {
		t.Skip("needs the TypeScript compiler: run npm ci in the root of the repository")
	}
	t.Parallel()
	app := installPackage(t)
	site := httptest.NewServer(http.FileServer(http.Dir(app)))
	t.Cleanup(site.Close)

	t.Run("client", func(t *testing.T) {
		t.Parallel()
		dir := filepath.Join(t.TempDir(), "keys")
		succeed(t, keys.Create(dir))
		token, err := keys.TokenOf(dir)
		succeed(t, err)
		tokenFile := filepath.Join(dir, "mine")
		succeed(t, os.WriteFile(tokenFile, []byte("\ufeff"+token+"\r\n"), 0o600))
		gateway := testkit.FreeAddr(t) // The workers must know it, too.
		env := []string{"TANDEM_GATEWAY=http://" + gateway, "TANDEM_TOKEN=", "TANDEM_TOKEN_FILE=" + tokenFile}
		cluster := start(t, env, "node", "local", "--nodes", "1", "--gateway", gateway, "--keys", dir,
			"--allow-origin", site.URL, "--config", filepath.Join(app, "node.yaml"))
		cluster.prints(9, `actor registered  \w+$`)

		t.Run("Node.js", func(t *testing.T) {
			tests, err := filepath.Glob(filepath.Join(app, "*.test.js"))
			succeed(t, err)
			drivers, err := filepath.Abs("../clients/typescript/lint/node_modules")
			succeed(t, err)
			compiler, err := filepath.Abs("../node_modules")
			succeed(t, err)
			withDrivers := append([]string{"NODE_PATH=" + drivers, "COMPILER_MODULES=" + compiler}, env...)
			t.Log(runIn(t, app, withDrivers, "nodejs", append([]string{"--test", "--test-reporter=spec", "--test-timeout=240000"}, tests...)...))
		})
		t.Run("Chromium", func(t *testing.T) {
			ctx, stop := context.WithTimeout(browser.Open(t, site.URL), npmTimeout)
			defer stop()
			script := fmt.Sprintf(`import("/browser.js").then(async (tests) => {
				for (const test of Object.values(tests)) await test({ url: %q, token: %q });
				return Object.keys(tests);
			})`, gateway, token)
			passed, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](script, chromedp.EvalAwaitPromise))
			if err != nil || len(passed) == 0 {
				t.Fatalf("passed %v: %v", passed, err)
			}
		})
	})
	t.Run("local and saved clusters", func(t *testing.T) {
		t.Parallel()
		testFinders(t, app, []string{"nodejs", "--input-type=module", "-e", nodeFinder})
	})
	t.Run("page of examples/batching", func(t *testing.T) {
		t.Parallel()
		testModelPage(t, app, site.URL)
	})
}

// installPackage returns a new directory with the package, its tests, the files of docs/typescript.md, and the page of
// examples/batching.
func installPackage(t *testing.T) string {
	t.Helper()
	app := t.TempDir()
	runIn(t, "..", nil, "npm", "pack", "--pack-destination", app)
	tarballs, err := filepath.Glob(filepath.Join(app, "*.tgz"))
	succeed(t, err)
	manual, err := os.ReadFile("../docs/typescript.md")
	succeed(t, err)
	block := func(name string) string {
		return regexp.MustCompile("(?s)\n(#|//) " + name + "\n(.*?)\n```").FindStringSubmatch(string(manual))[2]
	}
	for name, text := range map[string]string{
		"package.json": `{"type": "module"}`,
		"node.yaml":    block("node.yaml") + typescriptPools,
		"demo.mjs":     block("demo.mjs"),
		"index.html":   importMap,
	} {
		succeed(t, os.WriteFile(filepath.Join(app, name), []byte(text), 0o600))
	}
	runIn(t, app, nil, "npm", append([]string{"install", "--offline", "--no-audit", "--no-fund"}, tarballs...)...)
	succeed(t, os.CopyFS(app, os.DirFS("../clients/typescript/test")))
	succeed(t, os.CopyFS(filepath.Join(app, "testdata"), os.DirFS("../clients/testdata")))
	model := filepath.Join(app, "model")
	succeed(t, os.CopyFS(model, os.DirFS("../examples/batching")))
	succeed(t, os.RemoveAll(filepath.Join(model, "client"))) // npm run model-page may have left an older one.
	succeed(t, os.CopyFS(filepath.Join(model, "client"), os.DirFS(filepath.Join(app, "node_modules/tandem-actors/clients/typescript/dist"))))
	return app
}

// testModelPage uploads a file, and stops the tokens that continue it.
func testModelPage(t *testing.T, app, site string) {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	cluster := start(t, []string{"LOAD_SECONDS=0"}, "node", "local", "--nodes", "1", "--allow-origin", site, "--config", "../examples/batching/node.yaml")
	gateway := cluster.prints(1, `^  gateway +in node-1 +(http://\S+)$`)[1]
	cluster.prints(1, `actor registered  model$`)
	upload := filepath.Join(app, "upload.txt")
	succeed(t, os.WriteFile(upload, []byte(strings.Repeat("<b>café</b> ", 300_000)), 0o600))

	p := &browser.Page{TB: t, Tab: browser.Open(t, site+"/model/?gateway="+gateway)}
	shows := func(id, text string) {
		t.Helper()
		testkit.Eventually(t, text+" on the page", func() bool {
			return strings.Contains(browser.Eval[string](p, fmt.Sprintf("document.getElementById(%q).textContent", id)), text)
		})
	}
	browser.Eval[string](p, `document.getElementById("tokens").value = "100000"`)
	succeed(t, chromedp.Do(p.Tab, chromedp.SetUploadFiles("#file", []string{upload}), chromedp.Click("#generate")))
	shows("answer", "<b>café</b> <b>café</b>")
	succeed(t, chromedp.Do(p.Tab, chromedp.Click("#stop")))
	shows("state", "Stopped by you")
	cluster.prints(1, `context canceled  model/continue_file .*: (the user pressed Stop|client disconnected)$`)
}

// runIn runs a command in dir, and returns its output. The test ends if it fails.
func runIn(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), npmTimeout)
	defer stop()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
