//go:build unix

package e2e_test

import (
	"bytes"
	"cmp"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	workerlib "github.com/tandem-actors/tandem/worker"
)

// The example in examples/django, started as its README says.
func TestDjango_retriesAKilledWorkerAndStopsADocument(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	local, site := startDjango(t, l)

	site.submit("/", "upload", strings.Repeat("\n", 19)+"one two\nthree\n")
	site.await("/1", `a.txt: ok.*Total: 3 words.*Page 1: ok 2 words.*Page 2: ok 1 word`)

	// Each of these three pages takes over half an hour, and there are two workers.
	site.submit("/", "upload", strings.Repeat(strings.Repeat("word ", 1000)+"\n", 60))
	const progress = `<progress[^>]*></progress> \d+ of 20000: word`
	site.await("/2", `Page 1: running `+progress+`.*Page 2: running.*Page 3: queued`)
	worker := func(page string) int {
		return number(t, local.prints(1, `process (\d+) reads page `+page+` of document 2`)[1])
	}
	succeed(t, syscall.Kill(worker("1"), syscall.SIGKILL))
	site.await("/2", `Page 1: \w+ \(attempt 2\)`)
	succeed(t, syscall.Kill(worker("2"), syscall.SIGKILL)) // The third page may have taken the first worker's place.
	site.await("/2", `Page 2: \w+ \(attempt 2\)`)
	site.await("/2", `Page [12]: running \(attempt 2\) `+progress)

	if page := site.submit("/2", "2/stop", ""); len(regexp.MustCompile(`Page \d: canceled`).FindAllString(page, -1)) != 3 {
		t.Errorf("the answer to Stop is %s, want three canceled pages", page)
	}
	site.await("/2", `a.txt: canceled</h1> <p>[^<]*the user pressed Stop`)

	l.await(`library/clean_up .*T03:00:00[+]0[12]:00`, "schedule", "list")
	l.expect(0, ``, "schedule", "run", "library/clean_up")
	site.await("/", `<ul> <li><a href="/1">a.txt</a>: ok</li> </ul>`)
}

func TestDjango_unitTestsNeedNoCluster(t *testing.T) {
	t.Parallel()
	copyDjango(t).manage([]string{"HOME=" + t.TempDir(), "XDG_CONFIG_HOME="}, "test", "library").prints(1, `^Ran [1-9]`)
}

// startDjango starts a copy of the example: a local cluster with its workers, and its web server.
func startDjango(t *testing.T, l *loneTandem) (*program, *djangoSite) {
	t.Helper()
	project := copyDjango(t)
	project.manage(l.env, "migrate", "--run-syncdb")
	local := project.start(l.env, filepath.Join(bin, "tandem"), "local", "--nodes=1", "--python", project.python, "--app", "library.work:app")
	t.Cleanup(func() { local.stop(syscall.SIGTERM) })
	local.prints(1, `starting a registrar`) // The command, its node and the workers each import Django, in turn.
	local.prints(1, `workers are loading|actor registered  library$`)
	local.prints(1, `actor registered  library$`)
	return local, project.serve(l.env)
}

// A djangoProject is a copy of the example, with the package tandem.
type djangoProject struct {
	*testing.T
	dir, python string
}

func copyDjango(t *testing.T) *djangoProject {
	t.Helper()
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	python := pythons[len(pythons)-1]
	if err := exec.CommandContext(soon(t), python, "-c", "import django, pydantic; assert django.VERSION >= (6,)").Run(); err != nil {
		t.Skipf("needs Python with Django 6 and pydantic: %s: %v", python, err)
	}
	dir := t.TempDir()
	succeed(t, os.CopyFS(dir, os.DirFS("../examples/django")))
	succeed(t, os.RemoveAll(filepath.Join(dir, "db.sqlite3"))) // Somebody may have tried the example.
	succeed(t, os.CopyFS(dir, os.DirFS("../clients/python/src")))
	writeSettings(t, filepath.Join(dir, "tandem", "worker.py"), workerlib.Python)
	p := &djangoProject{t, dir, python}
	p.edit("work.py", "queue_timeout=5", "queue_timeout=60") // The machine may be busy.
	return p
}

// edit replaces the first occurrence of a text in a module.
func (p *djangoProject) edit(module, from, to string) {
	p.Helper()
	path := filepath.Join(p.dir, "library", module)
	source, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(source), from) {
		p.Fatalf("%s lacks %q: %v", module, from, err)
	}
	succeed(p.T, os.WriteFile(path, []byte(strings.Replace(string(source), from, to, 1)), 0o600))
}

func (p *djangoProject) start(env []string, name string, args ...string) *program {
	p.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = p.dir
	// Linux shares the processors between sessions first. In that of all tests, Django can take too long to start.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return launch(p.T, env, cmd)
}

// manage runs a command of Django, which must succeed.
func (p *djangoProject) manage(env []string, args ...string) *program {
	p.Helper()
	command := p.start(env, p.python, append([]string{"manage.py"}, args...)...)
	if code := command.wait(); code != 0 {
		p.Fatalf("manage.py %q exits with %d", args, code)
	}
	return command
}

// serve starts a web server.
func (p *djangoProject) serve(env []string) *djangoSite {
	p.Helper()
	web := p.start(env, p.python, "-u", "manage.py", "runserver", "--noreload", "127.0.0.1:0")
	jar, err := cookiejar.New(nil)
	succeed(p.T, err)
	return &djangoSite{p.T, &http.Client{Jar: jar, Timeout: testTimeout}, web.prints(1, `server at (http://\S+)/$`)[1]}
}

// A djangoSite is the example as a browser sees it.
type djangoSite struct {
	*testing.T
	client *http.Client
	url    string
}

// read returns the page in an answer, with single spaces between its words.
func (s *djangoSite) read(resp *http.Response, err error) string {
	s.Helper()
	succeed(s.T, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.Fatalf("%s: %s, %v: %.500s", resp.Request.URL, resp.Status, err, body)
	}
	return strings.Join(strings.Fields(string(body)), " ")
}

// await loads a page until it matches pattern, and returns the groups.
func (s *djangoSite) await(path, pattern string) (groups []string) {
	s.Helper()
	var page string
	defer func() {
		if groups == nil {
			s.Logf("%s is %s", path, page)
		}
	}()
	askUntil(s.T, "a page like "+pattern, func() bool {
		page = s.read(s.client.Get(s.url + path))
		groups = regexp.MustCompile(pattern).FindStringSubmatch(page)
		return groups != nil
	})
	return groups
}

// submit sends the form of a page, with the file a.txt if there is a text. It returns the next page.
func (s *djangoSite) submit(path, action, text string) string {
	s.Helper()
	token := s.await(path, `action="/`+action+`".*name="csrfmiddlewaretoken" value="(\w+)"`)[1]
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	succeed(s.T, form.WriteField("csrfmiddlewaretoken", token))
	if text != "" {
		file, err := form.CreateFormFile("file", "a.txt")
		succeed(s.T, err)
		_, err = io.WriteString(file, text)
		succeed(s.T, err)
	}
	succeed(s.T, form.Close())
	return s.read(s.client.Post(s.url+"/"+action, form.FormDataContentType(), &body))
}
