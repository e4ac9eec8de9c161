//go:build unix

package e2e_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/testkit/hostile"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// names are the hostile texts that actors and nodes may have as names.
var names = hostile.Names(func(name string) bool { return identity.CheckNewName(name) == nil })

// TestLongHostileText_staysText gives actors and nodes hostile names, has jobs print hostile texts, and
// cancels them with such reasons. Then it reads every place where those come out. A new place must
// be added here.
func TestLongHostileText_staysText(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	// So many pools have many metrics. Ten exports a second would take more processor time than all the rest.
	l := localWith(t, append(sink.EnvOfAll(), "OTEL_METRIC_EXPORT_INTERVAL=5000"), "--config", talkers(t))
	check := func(where, output string) {
		t.Helper()
		if err := hostile.Find(output); err != nil {
			t.Errorf("%s: %v", where, err)
		}
	}
	for _, name := range names {
		if _, err := l.join(name.Text).Spawn(soon(t), "guest"); err != nil {
			t.Fatal(err)
		}
	}
	join := []string{"TANDEM_CLUSTER=" + l.nats}
	ids := make(map[string]string) // Of contexts, by what their text tries.
	for _, tt := range hostile.Texts {
		actor := "talker"
		if slices.Contains(names, tt) {
			actor = tt.Text
		}
		text := strings.ReplaceAll(tt.Text[:min(len(tt.Text), 1000)], "\x00", "") // Neither arguments nor reasons take more.
		for _, format := range []string{web.Lines, web.SSE} {
			ids[tt.What] = l.cancelWith(actor, text, format, check)
		}
		id, _, _ := run(t, join, "node", "exec", "-d", "--as="+actor, "talker", "--", text)
		out, errOut, _ := run(t, join, "node", "cancel", strings.TrimSpace(id), "--as="+actor, "--reason="+text)
		waited, verdict, _ := run(t, join, "node", "wait", strings.TrimSpace(id))
		check("node wait", waited+verdict)
		_, verdict, _ = run(t, join, "node", "logs", strings.TrimSpace(id))
		check("node logs", verdict)
		_, failure, _ := run(t, join, "node", "attach", strings.TrimSpace(id)) // Its output is the program's own.
		check("node cancel and attach of a run", out+errOut+failure)
		if !strings.Contains(failure, "canceled by") {
			t.Errorf("%s: node attach says %s", tt.What, failure)
		}
	}
	for _, format := range cli.Formats() {
		out, errOut, _ := run(t, join, "node", "runs", "-o", format)
		check("node runs -o "+format, out+errOut)
		out, errOut, _ = run(t, join, "node", "ps", "-o", format)
		check("node ps -o "+format, out+errOut)
	}
	checkQueued(t, join, check)
	checkBackground(t, join, check)

	registrar := []string{"--registrar", l.http}
	var last string
	for what, id := range ids {
		askUntil(t, "an explanation", func() bool {
			_, _, code := run(t, nil, "node", append([]string{"explain", id}, registrar...)...)
			return code == 0
		})
		for _, format := range cli.Formats() {
			out, errOut, _ := run(t, nil, "node", append([]string{"explain", id, "-o", format}, registrar...)...)
			check("node explain -o "+format+" of "+what, out+errOut)
		}
		last = id
	}
	for _, server := range []string{l.http, l.gateway} {
		for _, path := range append(routes(t, server), "/metrics") {
			check(server+path, get(t, server+path))
		}
	}
	for _, path := range []string{"/v1/explain/" + last, "/healthz?verbose"} {
		check(path, get(t, l.http+path))
	}
	for path, last := range map[string]string{"/v1/events": "snapshot_end", "/v1/watch": "snapshot_end", "/dashboard/stream": "actors"} {
		check("stream of "+path, l.streamUntil(path, last))
	}
	l.checkNames(check)

	_, err = sink.WaitFor(soon(t), func(spans []otlpsink.Span) bool {
		reasons := make(map[any]bool)
		for _, s := range spans {
			reasons[s.Attributes["tandem.cancel.reason"]] = true
		}
		return len(reasons) >= len(hostile.Texts)
	})
	if err != nil {
		t.Errorf("not every reason arrived in a trace: %v", err)
	}
	p := &browser.Page{TB: t, Tab: browser.Open(t, l.http+"/nodes")}
	for _, name := range names {
		quoted, err := json.Marshal(name.Text)
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, name.Text+" on the page", func() bool {
			return browser.Eval[bool](p, `document.body.textContent.includes(`+string(quoted)+`)`)
		})
	}
	if n := browser.Eval[int](p, `document.querySelectorAll('img[src=x], script:not([src])').length`); n > 0 {
		t.Errorf("the dashboard has %d elements that stood in a text", n)
	}
	for _, name := range names {
		for _, args := range [][]string{{"--", name.Text}, {"--all", "--", name.Text}} {
			out, errOut, code := run(t, nil, "node", append([]string{"cancel", "--join", l.nats}, args...)...)
			check("node cancel "+args[0], out+errOut)
			if code != 0 {
				t.Errorf("node cancel %q: exit %d, %s", args, code, errOut)
			}
		}
	}
}

// New routes are read by themselves, and a test of internal/command/registrar tries each of its commands.
func TestHostileText_commandsOfNodeAreKnown(t *testing.T) {
	t.Parallel()
	const known = "attach batch cancel completion config exec explain failures help local logs ps queue retry run runs schedule top version wait worker"
	help, _, _ := run(t, nil, "node", "--help")
	_, list, _ := strings.Cut(help, "Available Commands:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	var commands []string
	for line := range strings.Lines(list) {
		commands = append(commands, strings.Fields(line)[0])
	}
	if got := strings.Join(commands, " "); got != known {
		t.Errorf("node has the commands %s, and these tests know %s: read what a new one prints in TestLongHostileText_staysText, then add it here", got, known)
	}
}

// checkQueued queues a batch whose owner, label and group are hostile, and reads the commands that show it.
func checkQueued(t *testing.T, join []string, check func(where, output string)) {
	t.Helper()
	list := filepath.Join(t.TempDir(), "list")
	if err := os.WriteFile(list, []byte("a\nb\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var batches []string
	for _, name := range names {
		batch, errOut, code := run(t, join, "node", "exec", "-d", "--each", list, "--as="+name.Text, "--label="+name.Text, "--group=g"+name.Text, "talker")
		check("node exec --each -d", batch+errOut)
		if code == 0 {
			batches = append(batches, strings.TrimSpace(batch))
		}
	}
	if len(batches) == 0 {
		t.Fatal("no batch with a hostile label was queued")
	}
	for _, format := range cli.Formats() {
		for _, command := range []string{"queue", "batch", "ps"} {
			out, errOut, _ := run(t, join, "node", command, "-o", format)
			check("node "+command+" -o "+format, out+errOut)
		}
	}
	for _, batch := range batches {
		for _, command := range []string{"batch", "cancel"} {
			out, errOut, _ := run(t, join, "node", command, batch)
			check("node "+command+" of a batch", out+errOut)
		}
	}
}

// checkBackground adds schedules and unique runs with hostile texts, and reads the commands that show them.
func checkBackground(t *testing.T, join []string, check func(where, output string)) {
	t.Helper()
	hasWorked := make(map[string]bool)
	node := func(args ...string) string {
		t.Helper()
		out, errOut, code := run(t, join, "node", args...)
		check("node "+args[0], out+errOut)
		hasWorked[args[0]] = hasWorked[args[0]] || code == 0
		return strings.TrimSpace(out)
	}
	for _, name := range names {
		as, label := "--as="+name.Text, "--label="+name.Text
		node("schedule", "add", "s"+name.Text, "talker", "--cron=0 0 29 2 *", as, label)
		id := node("exec", "-d", "--delay=1h", "--unique="+name.Text, as, label, "talker")
		node("cancel", "--tree", id, "--reason="+name.Text)
		node("cancel", node("retry", id))
		node("wait", node("exec", "-d", "--queue", "--timeout=200ms", as, label, name.Text, "--", name.Text))
	}
	groups := strings.Fields(node("failures", "-o", "name"))
	if len(groups) == 0 {
		t.Error("no run with a hostile text has failed")
	}
	for _, group := range groups {
		node("failures", group)
	}
	if !hasWorked["schedule"] || !hasWorked["retry"] {
		t.Errorf("these commands have worked with a hostile text: %v", hasWorked)
	}
	for _, format := range cli.Formats() {
		node("schedule", "list", "-o", format)
		node("runs", "-o", format)
		node("failures", "-o", format)
	}
}

// checkNames reads the places that show the names of all actors and nodes.
func (l *local) checkNames(check func(where, output string)) {
	l.t.Helper()
	ask := func(program string, args ...string) (output string) {
		l.t.Helper()
		out, errOut, _ := run(l.t, nil, program, append(args, "--registrar", l.http)...)
		check(program+" "+strings.Join(args, " "), out+errOut)
		return out + errOut
	}
	shown := map[string]string{"node top": ask("node", "top")}
	for _, format := range []string{"table", "wide", "name"} { // The others quote.
		shown["registrar list -o "+format] = ask("registrar", "list", "-o", format)
		shown["registrar nodes -o "+format] = ask("registrar", "nodes", "-o", format)
	}
	for _, format := range []string{"json", "jsonl", "yaml"} {
		ask("registrar", "list", "-o", format)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(get(l.t, l.gateway+"/metrics")))
	if err != nil {
		l.t.Errorf("metrics: %v", err)
	}
	labels := make(map[string]bool)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			for _, label := range metric.GetLabel() {
				labels[label.GetValue()] = true
			}
		}
	}
	for _, name := range names {
		for where, output := range shown {
			if !strings.Contains(output, name.Text) && !strings.Contains(output, strings.Join(strings.Fields(name.Text), " ")) {
				l.t.Errorf("%s does not show %q:\n%s", where, name.Text, output)
			}
		}
		if !labels[name.Text] {
			l.t.Errorf("no metric has the label %q, but %v", name.Text, labels)
		}
		wrong := name.Text + "~~~"
		if _, hint, _ := run(l.t, nil, "registrar", "find", "--registrar", l.http, "--", wrong); !strings.Contains(hint, cli.Quote(wrong)) && !strings.Contains(hint, "did you mean "+cli.Quote(name.Text)+"?") {
			l.t.Errorf("a hint does not quote %q: %s", wrong, hint)
		}
	}

	for _, args := range [][]string{{"list", ""}, {"evict", "--node", ""}} {
		words, _, _ := run(l.t, []string{"REGISTRAR_ADDR=" + l.http}, "registrar", append([]string{"__complete"}, args...)...)
		if !strings.HasSuffix(words, ":4\n") || !regexp.MustCompile(`^([\pL\d-]+\n)+:4\n$`).MatchString(words) {
			l.t.Errorf("registrar %s is completed with %q", args[0], words)
		}
	}
	log := l.printed()
	first := slices.IndexFunc(log, func(line string) bool { return strings.Contains(line, "actor registered") })
	for _, line := range log[first:] {
		check("node local", line)
		if !regexp.MustCompile(`^\d\d:\d\d:\d\d\.\d{3}  `).MatchString(line) {
			l.t.Errorf("node local printed %q", line)
		}
	}
}

// routes returns the paths that a server lets one read, so that new ones are tested, too. It leaves
// out those with parameters, the watch, which never ends, the backup, which is no text, and what only tandem server has.
func routes(t *testing.T, server string) (paths []string) {
	t.Helper()
	var api struct {
		Paths map[string]struct{ Get *struct{} }
	}
	if err := json.Unmarshal([]byte(get(t, server+"/openapi.json")), &api); err != nil {
		t.Fatal(err)
	}
	leftOut := []string{"/v1/watch", "/v1/backup", "/v1/machines", "/v1/tokens"}
	for path, can := range api.Paths {
		if can.Get != nil && !strings.Contains(path, "{") && !slices.Contains(leftOut, path) {
			paths = append(paths, path)
		}
	}
	if !slices.Contains(paths, "/v1/contexts") {
		t.Errorf("%s describes only %q", server, paths)
	}
	return paths
}

// streamUntil returns the server-sent events of the registrar up to the first one of type last.
func (l *local) streamUntil(path, last string) (stream string) {
	l.t.Helper()
	r, err := http.NewRequestWithContext(soon(l.t), http.MethodGet, l.http+path, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	r.Header.Set("Accept", web.SSE)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	defer answer.Body.Close()
	checkHeader(l.t, answer.Header)
	lines := bufio.NewReader(answer.Body)
	for !strings.HasSuffix(stream, "event: "+last+"\n") {
		line, err := lines.ReadString('\n')
		stream += line
		if err != nil {
			l.t.Fatalf("%s ends without %s: %v", path, last, err)
		}
	}
	checkEvents(l.t, stream)
	return stream
}

// checkEvents checks that server-sent events have only lines that the server wrote.
func checkEvents(t *testing.T, stream string) {
	t.Helper()
	for line := range strings.SplitSeq(stream, "\n") {
		data, isData := strings.CutPrefix(line, "data: ")
		if isData && json.Valid([]byte(data)) || regexp.MustCompile(`^((id|event): [\w.-]+|: .*|)$`).MatchString(line) {
			continue
		}
		t.Errorf("a stream has the line %.300q", line)
	}
}

// checkHeader checks that no text has become a header, and that every client can read the values.
func checkHeader(t *testing.T, h http.Header) {
	t.Helper()
	for name, values := range h {
		if name == "Forged" || strings.ContainsFunc(strings.Join(values, ""), func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("an answer has the header %s: %q", name, values)
		}
	}
}

// talkers returns a settings file with a pool named talker, and one for each hostile name. Their
// jobs print their argument, and a byte that is not UTF-8.
func talkers(t *testing.T) (file string) {
	t.Helper()
	talker := map[string]any{"command": []string{"sh", "-c", `printf "%s caf\351\n" "$1"; exec sleep 1000`, "sh"}, "protocol": "lines"}
	pools := map[string]any{"talker": talker}
	for _, name := range names {
		pools[name.Text] = talker
	}
	settings, err := json.Marshal(map[string]any{"pools": pools})
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "talkers.yaml")
	if err := os.WriteFile(file, settings, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// journalctl shows "blob data" instead of a line that has hidden characters. Neither a registrar nor a
// node logs such a line, whatever the reason of an eviction is.
func TestHostileText_logsAreForJournald(t *testing.T) {
	t.Parallel()
	r := serve(t)
	n := start(t, nil, "node", "run", "--join", r.NATS, "--name", "$(touch ran)", "--actor", "echo")
	n.prints(1, `"actor registered"`)
	for i, tt := range hostile.Texts {
		reason := strings.ReplaceAll(tt.Text[:min(len(tt.Text), 200)], "\x00", "") // Arguments have none.
		_, errOut, code := run(t, nil, "registrar", "evict", "--registrar", r.HTTP, "--node=$(touch ran)", "--force", "--reason="+reason)
		if code != 0 {
			t.Fatalf("evict because of %q: exit %d, %s", reason, code, errOut)
		}
		r.prints(i+1, `"node_restored"`) // The node lives.
		n.prints(i+1, `"eviction refuted"`)
	}
	for _, line := range slices.Concat(r.printed(), n.printed()) {
		if err := hostile.Find(line); err != nil {
			t.Error(err)
		}
	}
}

// cancelWith runs a job of the pool actor that prints text, as a stream in that format. It
// cancels the job with text as the reason, and returns the id of
// its context.
func (l *local) cancelWith(actor, text, format string, check func(where, output string)) (id string) {
	l.t.Helper()
	args, err := json.Marshal(map[string][]string{"args": {text}})
	if err != nil {
		l.t.Fatal(err)
	}
	job := l.post("/v1/actors/"+url.PathEscape(actor)+"/run", string(args), "Accept", format)
	checkHeader(l.t, job.Header)
	first := make([]byte, 1)
	if _, err := io.ReadFull(job.Body, first); err != nil || job.StatusCode != http.StatusOK {
		l.t.Fatalf("%q: %s, %v", text, job.Status, err)
	}
	id = job.Header.Get("X-Tandem-Context")
	r, err := http.NewRequestWithContext(soon(l.t), http.MethodDelete, fmt.Sprintf("%s/v1/contexts/%s?reason=%s", l.gateway, id, url.QueryEscape(text)), nil)
	if err != nil {
		l.t.Fatal(err)
	}
	canceled, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	checkHeader(l.t, canceled.Header)
	answer, _ := io.ReadAll(canceled.Body)
	_ = canceled.Body.Close()
	if canceled.StatusCode/100 != 2 {
		l.t.Errorf("cancel because of %q: %s, %s", text, canceled.Status, answer)
	}
	check("the answer to a cancel", string(answer))
	rest, _ := io.ReadAll(job.Body)
	stream := string(first) + string(rest)
	check("the stream of a job", stream)
	if format == web.SSE {
		checkEvents(l.t, stream)
	}
	return id
}

func get(t *testing.T, addr string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(soon(t), http.MethodGet, addr, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	checkHeader(t, answer.Header)
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", addr, answer.Status, err)
	}
	return string(body)
}
