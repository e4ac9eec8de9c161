//go:build unix

package e2e_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

const (
	password     = "hunter_two" // In the errors of alice's work. It has no digit, which a group of failures would mask.
	sharedSecret = "0c9d41f7e2b85a36c1d07f94be23a568"
)

var anyToken = regexp.MustCompile(`\w+~[^\s"]{20,}`)

// Each kind of server and node writes to a file, and runs work of alice that fails with a password. No log may have a token
// or a key, and bob, who has a default login, may find the password in no answer.
func TestPrivacy_ofLogsAndErrors(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*privateSite){
		"server":                  (*privateSite).startServer,
		"server-without-state":    (*privateSite).startStateless,
		"Go-server":               (*privateSite).startGoServer,
		"Go-server-without-state": (*privateSite).startStatelessGo,
		"own-keys":                (*privateSite).startRegistrar,
		"local":                   (*privateSite).startLocalWithKeys,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPrivateSite(t)
			start(s)
			s.walk([]string{"none"}) // It opens the streams, which then get all that happens.
			ids := s.fail()
			s.walk(ids)
			s.checkSearch()
			s.checkAnswers()
			s.checkLogs()
		})
	}
}

// A container has a log of its terminal, too.
func TestPrivacy_theFirstProcessOfAContainerPrintsNoToken(t *testing.T) {
	t.Parallel()
	contain := []string{"--pid", "--fork", "--mount-proc", "--kill-child"}
	if out, err := exec.Command("unshare", append(contain, "true")...).CombinedOutput(); err != nil {
		t.Skipf("a container needs namespaces: %v: %s", err, out)
	}
	p := launch(t, newHome(t), exec.Command("unshare", slices.Concat(contain, []string{filepath.Join(bin, "tandem"), "server"}, freePorts)...))
	p.prints(1, `^  tandem token login admin --scope admin$`)
}

// Many people keep their home in a repository.
func TestPrivacy_aServerWithALogFileLogsItsUserInAndGitSeesNothing(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is missing")
	}
	s := newPrivateSite(t)
	s.logIn(s.spawnServer())
	s.spawn("join", `joined the cluster`, []string{s.joinToken("join")}, s.td("join", s.registrar, "--pool=say=echo")...)
	home, list := filepath.Join(s.root, "server"), filepath.Join(s.root, "list")
	succeed(t, os.WriteFile(list, []byte("hello\n"), 0o600))
	s.env = []string{"HOME=" + home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}
	s.await(`hello`, "exec", "say", "--each", list, "--again", "--", "{}")
	succeed(t, exec.Command("git", "init", home).Run())
	if out, err := exec.Command("git", "-C", home, "status", "--porcelain", "-uall").CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("git sees %s, %v", out, err)
	}
}

// A privateSite is a cluster whose processes write to files.
type privateSite struct {
	*loneTandem
	self               string // This binary.
	root               string // It has the homes, the keys and the logs.
	registrar, gateway string // URLs.
	functions          []string
	alice, bob, admin  string // Tokens.

	client  *http.Client
	streams sync.WaitGroup
	answers map[string]*testkit.Log // What bob has got, by request.
}

func newPrivateSite(t *testing.T) *privateSite {
	self, err := os.Executable()
	succeed(t, err)
	pools := fmt.Sprintf("pools: {pool: {command: [env, %s=worker, %q], workers: 1}}", failingVar, self)
	s := &privateSite{loneTandem: newLoneTandem(t, pools).withHome(), self: self, root: t.TempDir(), answers: map[string]*testkit.Log{}}
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // The test has started the server.
	t.Cleanup(func() {
		s.streams.Wait()
		s.client.CloseIdleConnections()
	})
	return s
}

// spawn starts a command with a home of its own, and with its output in a file. It returns the groups of the first text
// there that matches ready.
func (s *privateSite) spawn(name, ready string, env []string, command ...string) (groups []string) {
	s.Helper()
	home := filepath.Join(s.root, name)
	succeed(s.T, os.Mkdir(home, 0o700))
	cmd := exec.Command("sh", append([]string{"-c", `exec "$@" >../"$0".log 2>&1`, name}, command...)...)
	cmd.Dir = home
	env = append(env, "HOME="+home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "TANDEM_LOG_LEVEL=debug")
	launchWith(s.T, env, cmd, false)
	testkit.Retry(s, func() error {
		text, _ := os.ReadFile(home + ".log") // The shell may not have made it yet.
		if groups = regexp.MustCompile(ready).FindStringSubmatch(string(text)); groups == nil {
			return fmt.Errorf("%s has not printed %q:\n%s", name, ready, text)
		}
		return nil
	})
	return groups
}

// td returns the command line of a command.
func (s *privateSite) td(args ...string) []string {
	return append([]string{filepath.Join(s.dir, "td")}, args...)
}

func (s *privateSite) pools() string { return "--config=" + filepath.Join(s.dir, "node.yaml") }

// logIn follows the advice in the log of a new server, and makes the tokens of the users.
func (s *privateSite) logIn(url, advice string) {
	s.Helper()
	s.registrar, s.gateway = url, url+enroll.PathGateway
	if strings.Contains(advice, "token login") {
		s.eventually(advised(s.T, s.eventually(advised(s.T, advice, "token login")...), "login")...)
	} else {
		withSecret := *s.loneTandem
		withSecret.env = append(slices.Clip(s.env), "TANDEM_SECRET="+sharedSecret)
		withSecret.eventually(advised(s.T, advice, "login")...)
	}
	s.makeTokens(func(name string, flags ...string) []string { return append([]string{"token", "login", name}, flags...) })
}

func (s *privateSite) makeTokens(command func(name string, flags ...string) []string) {
	s.Helper()
	s.alice = anyToken.FindString(s.eventually(command("alice")...))
	s.bob = anyToken.FindString(s.eventually(command("bob")...))
	s.admin = anyToken.FindString(s.eventually(command("root", "--scope=admin")...))
}

// joinToken returns the variable with a new token of that kind.
func (s *privateSite) joinToken(kind string) string {
	return "TANDEM_JOIN_TOKEN=" + s.eventually("token", kind, "-o", "name")
}

func (s *privateSite) addMachine() {
	s.spawn("join", `joined the cluster`, []string{s.joinToken("join")}, s.td("join", s.registrar, "--name=machine", s.pools())...)
	s.functions = append(s.functions, "pool/fail")
}

const serverBanner = `(?s)dashboard +(\S+)\n.*(?:td|tandem) (?:token )?login .*?\n\n`

func (s *privateSite) spawnServer() (url, advice string) {
	banner := s.spawn("server", serverBanner, nil, s.td(append([]string{"server", "--name=a", "--state-dir", filepath.Join(s.root, "state")}, freePorts...)...)...)
	return banner[1], banner[0]
}

func (s *privateSite) startServer() {
	s.logIn(s.spawnServer())
	s.addMachine()
	s.spawn("start", `"actor registered"`, []string{s.joinToken("join")}, s.td("start", "--join", s.registrar, "--name=started", s.pools())...)
	s.spawn("service", `service ready`, []string{failingVar + "=service", "TANDEM_CLUSTER=" + s.registrar, s.joinToken("join")}, s.self)
	s.spawn("second", serverBanner, []string{s.joinToken("server")}, s.td(append([]string{"server", "--name=b", "--join", s.registrar}, freePorts...)...)...)
	s.functions = append(s.functions, "go-service/fail")
}

func (s *privateSite) withoutState() []string {
	return []string{"TANDEM_SECRET=" + sharedSecret, "TANDEM_DATABASE=" + pgtest.URL(s.T)}
}

func (s *privateSite) startStateless() {
	banner := s.spawn("server", serverBanner, s.withoutState(), s.td(append([]string{"server"}, freePorts...)...)...)
	s.logIn(banner[1], banner[0])
	s.addMachine()
}

func (s *privateSite) startGoServer() {
	s.startGo("relay", "TANDEM_STATE_DIR="+filepath.Join(s.root, "state"))
}

func (s *privateSite) startStatelessGo() { s.startGo("fail", s.withoutState()...) }

func (s *privateSite) startGo(function string, env ...string) {
	env = append(env, failingVar+"=server", "TANDEM_LISTEN="+anyPort)
	banner := s.spawn("program", serverBanner+`.*service ready`, env, s.self)
	s.logIn(banner[1], banner[0])
	s.functions = append(s.functions, "go-server/"+function)
}

// makeKeys makes the keys of a cluster without servers, and tokens with the scopes of a default login.
func (s *privateSite) makeKeys() (flag string) {
	dir := filepath.Join(s.root, "keys")
	s.eventually("keys", "new", dir)
	s.makeTokens(func(name string, flags ...string) []string {
		return append([]string{"keys", "token", dir, name, "--scope=call,observe"}, flags...)
	})
	s.functions = append(s.functions, "pool/fail")
	return "--keys=" + dir
}

func (s *privateSite) startRegistrar() {
	keys := s.makeKeys()
	api, nats := testkit.FreeAddr(s.T), testkit.FreeAddr(s.T)
	s.spawn("registrar", regexp.QuoteMeta(api), nil, s.td("registrar", "start", keys, "--http", api, "--nats-listen", nats, "--gossip", anyPort, "--ring", anyPort)...)
	url := s.spawn("node", `"msg":"http","url":"((\w+)://[^"]+)"`, nil, s.td("start", keys, "--nats", "nats://"+nats, "--http", anyPort, s.pools())...)
	s.registrar, s.gateway = url[2]+"://"+api, url[1]
}

func (s *privateSite) startLocalWithKeys() {
	urls := s.spawn("local", `export REGISTRAR_ADDR=(\S+)\n.*\n *export TANDEM_GATEWAY=(\S+)\n`, nil, s.td("local", "--nodes=1", s.makeKeys(), s.pools())...)
	s.registrar, s.gateway = urls[1], urls[2]
}

// send sends a request, with headers like "Name: value".
func (s *privateSite) send(ctx context.Context, token, method, url, body string, headers ...string) *http.Response {
	s.Helper()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	succeed(s.T, err)
	for _, h := range append(headers, "Authorization: Bearer "+token, "Content-Type: application/json") {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	answer, err := s.client.Do(r)
	succeed(s.T, err)
	return answer
}

// awaitText repeats a request until its answer has all of texts, and returns that answer.
func (s *privateSite) awaitText(texts []string, token, method, url, body string, headers ...string) (text string) {
	s.Helper()
	testkit.Retry(s, func() error {
		answer := s.send(soon(s.T), token, method, url, body, headers...)
		defer answer.Body.Close()
		data, err := io.ReadAll(answer.Body)
		if text = string(data); slices.ContainsFunc(texts, func(want string) bool { return !strings.Contains(text, want) }) {
			return fmt.Errorf("%s %s lacks one of %q: %s: %.2000s", method, url, texts, answer.Status, text)
		}
		return err
	})
	return text
}

var idMember = regexp.MustCompile(`"(?:id|wave)": ?"([\w-]{36})"`)

// fail has alice's work fail in each way, and waits until she and the admin can read why. It returns the ids of the work.
func (s *privateSite) fail() (ids []string) {
	s.Helper()
	why, argument := []string{"cannot use " + password}, fmt.Sprintf("%q", password)
	batch := identity.New().String()
	for _, function := range s.functions {
		url := s.gateway + "/v1/actors/" + function
		queue := func(headers ...string) string {
			answer := s.awaitText([]string{`"state"`}, s.alice, "POST", url, argument, append(headers, "Prefer: respond-async")...)
			return idMember.FindStringSubmatch(answer)[1]
		}
		s.awaitText(why, s.alice, "POST", url, argument)
		failed := queue("X-Tandem-Retries: 1", "X-Tandem-Retry-Delay: 1ms", "X-Tandem-Batch: "+batch)
		step := queue("X-Tandem-After: " + failed)
		retrying := queue("X-Tandem-Retries: 1", "X-Tandem-Retry-Delay: 1h")
		canceled := queue("X-Tandem-Delay: 1h")
		// A client that fails gives its error as the reason.
		s.awaitText([]string{password}, s.alice, "DELETE", s.gateway+"/v1/runs/"+canceled+"?reason="+password, "")
		for id, state := range map[string]string{failed: "error", retrying: "queued", step: "canceled"} {
			s.awaitText([]string{`"state":"` + state + `"`}, s.bob, "GET", s.gateway+"/v1/runs/"+id, "")
		}
		for _, url := range []string{s.gateway + "/v1/explain/", s.registrar + "/v1/explain/", s.registrar + "/dashboard/runs/"} {
			s.awaitText(why, s.alice, "GET", url+failed, "")
			s.awaitText(why, s.alice, "GET", url+retrying, "")
			s.awaitText([]string{password}, s.alice, "GET", url+canceled, "")
			s.awaitText([]string{`"canceller"`}, s.bob, "GET", url+canceled, "")
		}
	}
	for _, token := range []string{s.alice, s.admin} {
		s.awaitText(why, token, "GET", s.gateway+"/v1/failures", "")
		s.awaitText(why, token, "GET", s.registrar+"/v1/events", "")
		s.awaitText([]string{password}, token, "GET", s.registrar+"/dashboard/cancels", "")
	}
	all := s.awaitText([]string{`"call":true`}, s.admin, "GET", s.registrar+"/v1/runs?calls=true", "")
	if slices.Contains(s.functions, "go-server/relay") {
		s.awaitText(why, s.admin, "GET", s.registrar+"/v1/leases", "")
		all = s.awaitText([]string{`"by":"go:go-server"`}, s.admin, "GET", s.registrar+"/v1/runs?calls=true", "")
		all += s.awaitText([]string{"actor_canceled"}, s.admin, "GET", s.registrar+"/v1/events", "")
	}
	for _, found := range idMember.FindAllStringSubmatch(all, -1) {
		ids = append(ids, found[1])
	}
	slices.Sort(ids)
	return append(slices.Compact(ids), batch)
}

// allRoutes returns the method and the URL of each route, so that new ones are tested, too.
func (s *privateSite) allRoutes() (all [][2]string) {
	s.Helper()
	for _, base := range []string{s.gateway, s.registrar} {
		var api struct{ Paths map[string]map[string]any }
		succeed(s.T, json.Unmarshal([]byte(s.awaitText([]string{`"/v1/runs"`}, s.bob, "GET", base+"/openapi.json", "")), &api))
		for path, methods := range api.Paths {
			for method := range methods {
				all = append(all, [2]string{strings.ToUpper(method), base + path})
			}
		}
		all = append(all, [2]string{"GET", base + "/metrics"})
	}
	for _, pattern := range dashboard.Patterns() {
		method, path, _ := strings.Cut(strings.TrimSuffix(pattern, "{$}"), " ")
		all = append(all, [2]string{method, s.registrar + path})
	}
	return all
}

// walk has bob use each route with each id. It reads streams until the test ends.
func (s *privateSite) walk(ids []string) {
	s.Helper()
	wildcard := regexp.MustCompile(`\{.*?\}`)
	for _, route := range s.allRoutes() {
		method, queries := route[0], []string{""}
		if method == "GET" {
			queries = []string{"", "?calls=true", "?by=alice"}
		}
		for _, id := range ids {
			for _, query := range queries {
				s.visit(method, wildcard.ReplaceAllString(route[1], id)+query)
			}
			if !wildcard.MatchString(route[1]) {
				break
			}
		}
	}
}

func (s *privateSite) visit(method, url string) {
	s.Helper()
	got := s.answers[method+" "+url]
	if got == nil {
		got = new(testkit.Log)
		s.answers[method+" "+url] = got
	}
	answer := s.send(s.Context(), s.bob, method, url, "") //nolint:bodyclose // read does.
	fmt.Fprintln(got, answer.Header)
	read := func() {
		defer answer.Body.Close()
		_, _ = io.Copy(got, answer.Body) // The end of the test breaks a stream.
	}
	if web.StreamOf(answer.Header.Get("Content-Type")) != "" {
		s.streams.Go(read)
	} else {
		read()
	}
}

// checkSearch checks that a search tells bob nothing about a guess.
func (s *privateSite) checkSearch() {
	s.Helper()
	url := s.registrar + "/dashboard/runs?text=" + password
	s.awaitText([]string{`"id"`}, s.alice, "GET", url, "")
	if found := s.awaitText([]string{`"runs"`}, s.bob, "GET", url, ""); idMember.MatchString(found) {
		s.Errorf("bob's search finds %s", found)
	}
}

func (s *privateSite) checkAnswers() {
	s.Helper()
	if slices.Contains(s.functions, "go-server/relay") {
		watch := s.answers["GET "+s.registrar+"/v1/watch"]
		testkit.Eventually(s, "the end of the entity in bob's stream", func() bool { return strings.Contains(watch.String(), "actor_canceled") })
	}
	for request, got := range s.answers {
		if before, _, isThere := strings.Cut(got.String(), password); isThere {
			s.Errorf("%s shows bob the password after: %s", request, before[max(0, len(before)-300):])
		}
	}
}

func (s *privateSite) checkLogs() {
	s.Helper()
	dir := s.root // A copy without state has its keys elsewhere.
	_, escaped, _ := strings.Cut(pgtest.URLAt("host"), "tandem:")
	escaped, _, _ = strings.Cut(escaped, "@host")
	paths, _ := filepath.Glob(filepath.Join(s.root, "*.log")) // The pattern is valid.
	var logs string
	for _, path := range paths {
		text, err := os.ReadFile(path)
		succeed(s.T, err)
		logs += string(text)
	}
	if scratch := regexp.MustCompile(`"keys are open".*"path":"([^"]+)"`).FindStringSubmatch(logs); scratch != nil {
		dir = scratch[1]
	}
	secrets := slices.Concat(s.keysIn(dir), anyToken.FindAllString(logs, -1), []string{sharedSecret, pgtest.Password, escaped})
	for line := range strings.Lines(logs) {
		if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(line, secret) }) {
			s.Errorf("a log has a token or a key: %s", line)
		}
	}
}

// keysIn returns the lines of all keys below dir.
func (s *privateSite) keysIn(dir string) (texts []string) {
	s.Helper()
	isKey, encoded := regexp.MustCompile(`/(node|registrar|[^/]*\.key)$`), regexp.MustCompile(`[A-Za-z0-9+/_-]{40,}`)
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error { // Other files come and go.
		if err == nil && entry.Type().IsRegular() && isKey.MatchString(path) {
			data, _ := os.ReadFile(path)
			texts = append(texts, encoded.FindAllString(string(data), -1)...)
		}
		return nil
	})
	if len(texts) == 0 {
		s.Error("there is no key")
	}
	return texts
}
