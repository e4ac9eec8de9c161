//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// djangoProbe notes each start of a task in a file, so that the test need not believe the cluster. A task then waits while
// a file holds it.
const djangoProbe = `
from django.dispatch import receiver
from django.tasks.signals import task_started

@receiver(task_started)
def note_start(task_result, **_):
    job, name, shared = tandem.current_job(), task_result.task.name, %q
    work = [task_result.args, task_result.kwargs, job.tick, job.after and job.after.id]
    with open(f"{shared}/starts", "a") as file:
        file.write(f"{task_result.id} {job.node} {name} {work}\n")
    while os.path.exists(f"{shared}/hold-{name}"):
        time.sleep(0.05)

`

// The example in examples/django under a server with tokens. Its second release adds a task and a parameter.
func TestLongDjango_losesNothingInADeployAndAChangeOfItsToken(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	d := newDjangoDeploy(t)
	first, second := d.release(), d.release()
	second.edit("tasks.py", "def split(document_id: int)", "def split(document_id: int, page_size: int = LINES_PER_PAGE)")
	second.edit("tasks.py", "splitlines(), LINES_PER_PAGE)", "splitlines(), page_size)")
	second.edit("tasks.py", "@app.function(", "@task\ndef announce(document_id):\n    print(document_id)\n\n@app.function(")
	second.edit("views.py", "from .tasks import ", "from .tasks import announce, ")
	second.edit("views.py", ".enqueue(document.pk)", ".enqueue(document.pk, page_size=21)\n        announce.enqueue(document.pk)")

	firstToken := d.newToken()
	first.manage(d.webEnv, "migrate", "--run-syncdb")
	oldMachine, oldSite := d.join(first, "old"), first.serve(d.webEnv)
	oldSite.subscribe("ann", "*/2 * * * * *")
	oldSite.subscribe("bob", "@every 3s")

	t.Log("The new web server comes first. Its work waits, and that of the old one goes on.")
	newSite := second.serve(d.webEnv)
	early := d.upload(newSite)
	oldSite.awaitTotal(d.upload(oldSite), 3)
	for _, task := range []string{"split", "announce"} {
		id := d.await(`^(\S+)\n$`, "runs", "--state=queued", "--label=library.tasks."+task, "-o", "name")[1]
		d.await(`waits for a deploy`, "explain", id)
	}
	d.join(second, "new")
	newSite.awaitTotal(early, 2)

	t.Log("Both machines take work from both web servers.")
	for range 4 {
		ofOld, ofNew := d.upload(oldSite), d.upload(newSite)
		newSite.awaitTotal(ofOld, 3)
		oldSite.awaitTotal(ofNew, 2)
	}

	t.Log("The token is revoked before its task has queued anything.")
	document, _, resume := d.uploadAndHold(oldSite, "split", 1)
	d.newToken()
	d.expect(0, `revoked the login token`, "token", "revoke", firstToken)
	revoked := &loneTandem{t, d.dir, slices.Concat(d.webEnv, []string{"TANDEM_TOKEN_FILE=", "TANDEM_TOKEN=" + firstToken})}
	revoked.expect(7, `token`, "runs")
	resume()
	oldSite.awaitTotal(document, 3)

	t.Log("The old machine leaves while both work on one document.")
	document, machines, resume := d.uploadAndHold(oldSite, "count_words", 3) // Each has two workers.
	if !slices.Contains(machines, "old") || !slices.Contains(machines, "new") {
		t.Fatalf("the pages are at work on %q, want both machines at once", machines)
	}
	oldMachine.signal(syscall.SIGTERM)
	oldMachine.prints(1, `"node draining"`)
	resume()
	if code := oldMachine.wait(); code != 0 {
		t.Errorf("the old machine exits with %d", code)
	}
	newSite.awaitTotal(document, 3)
	newSite.awaitTotal(d.upload(newSite), 2)

	for _, reader := range []string{"ann", "bob"} { // The revoked token has made their schedules.
		newSite.await("/", fmt.Sprintf(`%s \([^)]+\): %d words`, reader, 6*d.documents))
		newSite.subscribe(reader, "")
	}
	d.checkEachRanOnce()

	t.Log("Only a damaged document gives the error handler an error.")
	newSite.submit("/", "upload", "\xff")
	newSite.await(fmt.Sprint("/", d.documents+1), `a.txt: (error|canceled).*<p>Error: [^<]*page 1 is not UTF-8[^<]*</p> <ul>`)
}

// A djangoDeploy is a server, whose commands run as its admin, and what the releases of the example share.
type djangoDeploy struct {
	*loneTandem
	shared    string // The directory of the database, the token and the files of djangoProbe.
	webEnv    []string
	documents int
}

func newDjangoDeploy(t *testing.T) *djangoDeploy {
	t.Helper()
	d := &djangoDeploy{loneTandem: newLoneTandem(t, "").withHome(), shared: t.TempDir()}
	server := d.start(append([]string{"server"}, freePorts...)...)
	server.prints(1, `^  td login \S+ --token`)
	gateway := server.prints(1, `gateway +(https://\S+)`)[1]
	// The app's owner is the name of a login, so the README has an admin allow it.
	owners := filepath.Join(strings.TrimPrefix(d.env[0], "HOME="), ".local/state/tandem/server/keys/owners")
	succeed(t, os.WriteFile(owners, []byte("*\nlibrary\n"), 0o600))
	d.webEnv = append(d.withHome().env, "TANDEM_GATEWAY="+gateway, "TANDEM_TOKEN_FILE="+filepath.Join(d.shared, "token"))
	return d
}

// release returns a copy of the example that has the shared database and djangoProbe.
func (d *djangoDeploy) release() *djangoProject {
	d.Helper()
	p := copyDjango(d.T)
	p.edit("settings.py", "Path(__file__).parent.parent", fmt.Sprintf("Path(%q)", d.shared))
	p.edit("tasks.py", "@app.function(", fmt.Sprintf(djangoProbe, d.shared)+"@app.function(")
	p.edit("tasks.py", `cron="0 3 * * *"`, `cron="0 3 29 2 *"`) // A test at night must not meet the cleanup.
	return p
}

// newToken gives the web servers a new token, and returns it.
func (d *djangoDeploy) newToken() string {
	d.Helper()
	token := d.expect(0, `^library~`, "token", "login", "library", "--scope=call", "-o", "name")
	succeed(d.T, os.WriteFile(filepath.Join(d.shared, "token"), []byte(token), 0o600))
	return token
}

// join starts a machine with the workers of a release.
func (d *djangoDeploy) join(p *djangoProject, name string) *program {
	d.Helper()
	args := strings.Fields(d.expect(0, `^td join `, "token", "join"))[1:]
	args = append(args, "--name", name, "--direct=127.0.0.1:0", "--drain-grace=1h", "--python", p.python, "--app", "library.work:app")
	machine := p.start(d.withHome().env, filepath.Join(bin, "tandem"), args...)
	machine.prints(1, `"joined the cluster"`)
	machine.prints(1, `"actor registered".*library`)
	return machine
}

// upload adds a document with six words, and returns its path. It has three pages, or two with the new parameter.
func (d *djangoDeploy) upload(site *djangoSite) string {
	d.Helper()
	site.submit("/", "upload", strings.Join([]string{"a", "b c", "d e f"}, strings.Repeat("\n", 20)))
	d.documents++
	return fmt.Sprint("/", d.documents)
}

// uploadAndHold is like upload, but returns when n runs of a task are at work. None of them ends before resume is called.
func (d *djangoDeploy) uploadAndHold(site *djangoSite, task string, n int) (path string, machines []string, resume func()) {
	d.Helper()
	hold, earlier := filepath.Join(d.shared, "hold-"+task), len(d.starts(task))
	succeed(d.T, os.WriteFile(hold, nil, 0o600))
	path = d.upload(site)
	askUntil(d.T, fmt.Sprint(n, " runs of ", task, " at once"), func() bool { return len(d.starts(task)) >= earlier+n })
	for _, start := range d.starts(task)[earlier:] {
		machines = append(machines, start.machine)
	}
	return path, machines, func() { succeed(d.T, os.Remove(hold)) }
}

// A djangoStart is a note of djangoProbe. work is the task with its arguments, its tick, and what it has waited for.
type djangoStart struct{ run, machine, work string }

// starts returns the starts of the tasks whose names match pattern, in order.
func (d *djangoDeploy) starts(pattern string) (all []djangoStart) {
	d.Helper()
	notes, err := os.ReadFile(filepath.Join(d.shared, "starts"))
	succeed(d.T, err)
	for _, note := range regexp.MustCompile(`(?m)^(\S+) (\S+) (`+pattern+` .*)\n`).FindAllStringSubmatch(string(notes), -1) {
		all = append(all, djangoStart{note[1], note[2], note[3]})
	}
	return all
}

// checkEachRanOnce compares the history with the notes of djangoProbe, when all runs have ended.
func (d *djangoDeploy) checkEachRanOnce() {
	d.Helper()
	askUntil(d.T, "the end of all runs", func() bool { return d.expect(0, ``, "runs", "--active", "-o", "name") == "" })
	startsOfRun, isDone := make(map[string]int), make(map[string]bool)
	for _, start := range d.starts(`\w+`) {
		if isDone[start.work] {
			d.Errorf("%s has run twice", start.work)
		}
		isDone[start.work] = true
		startsOfRun[start.run]++
	}
	for line := range strings.Lines(d.expect(0, ``, "runs", "--calls", "--limit=1000", "-o", "jsonl")) {
		var run struct {
			ID, State, By string
			Attempt       int
		}
		succeed(d.T, json.Unmarshal([]byte(line), &run))
		isFirstSuccess := run.State == "ok" && run.Attempt <= 1
		if !isFirstSuccess || run.By != "library" || startsOfRun[run.ID] != 1 {
			d.Errorf("got %d starts of %s, want one that has succeeded for library", startsOfRun[run.ID], line)
		}
		delete(startsOfRun, run.ID)
	}
	if len(startsOfRun) > 0 {
		d.Errorf("the history lacks the runs %v", startsOfRun)
	}
	for _, task := range []string{"split", "add_up", "save_total", "handle_error", "record_end"} {
		if got := len(d.starts(task)); got != d.documents {
			d.Errorf("%s has run %d times for %d documents", task, got, d.documents)
		}
	}
	if got, want := len(d.starts("announce")), len(d.starts("split .*'page_size':")); got != want || got == 0 {
		d.Errorf("the new task has run %d times for %d uploads with the new parameter", got, want)
	}
}

// awaitTotal waits until a document from upload has its sum, and so many pages.
func (s *djangoSite) awaitTotal(path string, pages int) {
	s.Helper()
	s.await(path, fmt.Sprintf(`a.txt: ok.*Total: 6 words.*Page %d: ok 3 words </li> </ul>`, pages))
}

// subscribe sets the times of a reader's digest.
func (s *djangoSite) subscribe(name, cron string) {
	s.Helper()
	token := s.await("/", `name="csrfmiddlewaretoken" value="(\w+)"`)[1]
	s.read(s.client.PostForm(s.url+"/subscribe", url.Values{"csrfmiddlewaretoken": {token}, "name": {name}, "cron": {cron}}))
}
