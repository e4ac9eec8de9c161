package reference

import (
	"cmp"
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// A sourceMetric is a metric as Prometheus sees it.
type sourceMetric struct {
	name, kind, text string
	labels           []string
}

func TestDocs_metrics(t *testing.T) {
	t.Parallel()
	tree, tables := productSource(t), make(pageTables)
	var names []string
	for _, f := range tree.files {
		comments := f.marked("Metric")
		ast.Inspect(f.File, func(node ast.Node) bool {
			call, ok := node.(*ast.CallExpr)
			if !ok || len(call.Args) == 0 {
				return true
			}
			m, table := f.metricOf(call)
			if !metricName.MatchString(m.name) {
				return true
			}
			if m.text = cmp.Or(f.takeComment(comments, call).text, m.text); m.text == "" || m.kind == "" {
				t.Errorf("%v: the metric %s needs a description and a known type", f.position(call.Pos()), m.name)
			}
			labels := ""
			if len(m.labels) > 0 {
				labels = "`" + strings.Join(m.labels, "`, `") + "`"
			}
			names = append(names, m.name)
			tables.add(table, "`"+m.name+"`", m.kind, labels, m.text)
			return false
		})
		wantNoComments(t, comments, "metric")
	}
	wantAllMetrics(t, tree, names)
	addAlerts(t, tables)
	tables.wantPage(t, "metrics")
}

var metricName = regexp.MustCompile(`^(tandem|rpc)_\w+$`)

// wantAllMetrics checks that every constant with the name of a metric is among those that were found.
func wantAllMetrics(t *testing.T, tree *sourceTree, found []string) {
	t.Helper()
	isMetric, suffix := regexp.MustCompile(`\.[mM]etric[A-Z]`), regexp.MustCompile(`(_seconds)?(_total)?$`)
	for key, c := range tree.constants {
		name := strings.ReplaceAll(c.file.stringOf(c.value), ".", "_")
		if isMetric.MatchString(key) && name != "" && !slices.ContainsFunc(found, func(s string) bool { return suffix.ReplaceAllString(s, "") == name }) {
			t.Errorf("found no code that creates the metric %s", key)
		}
	}
}

// metricOf returns the metric that call creates, if any, and its table.
func (f *sourceFile) metricOf(call *ast.CallExpr) (m sourceMetric, table string) {
	if !strings.HasPrefix(f.dir, "internal/registrar") {
		m = f.nodeMetric(call)
		if f.dir != "internal/job/pool" {
			return m, "nodes"
		}
		m.labels = slices.Insert(slices.DeleteFunc(m.labels, func(l string) bool { return l == "tandem_pool" }), 0, "tandem_pool")
		return m, "pools"
	}
	if m = f.registrarMetric(call); strings.HasPrefix(m.name, "tandem_queue_") {
		return m, "queue"
	}
	return m, "registrars"
}

var (
	// instrumentName matches the constructors of OpenTelemetry, and the functions that wrap them.
	instrumentName  = regexp.MustCompile(`^(?:(?:Int|Float)64(?:Observable)?(\w+)|(counter|level|duration))$`)
	instrumentKinds = map[string]string{
		"Counter": "counter", "counter": "counter", "Histogram": "histogram", "duration": "histogram",
		"Gauge": "gauge", "UpDownCounter": "gauge", "level": "gauge",
	}
	labelInComment = regexp.MustCompile("\\bKey[A-Z]\\w+|`\\w+`")
)

// nodeMetric reads the creation of an instrument, and names it as OpenTelemetry's exporter for Prometheus does.
func (f *sourceFile) nodeMetric(call *ast.CallExpr) (m sourceMetric) {
	callee := instrumentName.FindStringSubmatch(calleeName(call))
	if callee == nil {
		return m
	}
	m.name, m.kind = strings.ReplaceAll(f.stringOf(call.Args[0]), ".", "_"), instrumentKinds[callee[1]+callee[2]]
	isSeconds := callee[2] == "duration"
	for _, arg := range call.Args[1:] {
		if option, ok := arg.(*ast.CallExpr); ok && (calleeName(option) == "WithUnit" || calleeName(option) == "WithDescription") {
			arg = option.Args[0]
		}
		if s := f.stringOf(arg); s == "s" {
			isSeconds = true
		} else if strings.Contains(s, " ") {
			m.text = s
		}
	}
	if isSeconds {
		m.name += "_seconds"
	}
	if m.kind == "counter" {
		m.name += "_total"
	}
	c, _ := f.constantNamed(call.Args[0])
	for _, label := range labelInComment.FindAllString(c.comment, -1) {
		if key, ok := f.tree.constants["telemetry."+label].value.(*ast.CallExpr); ok { // attribute.Key("name")
			label = strings.ReplaceAll(f.stringOf(key.Args[0]), ".", "_")
		}
		m.labels = append(m.labels, strings.Trim(label, "`"))
	}
	return m
}

var prometheusKind = regexp.MustCompile(`counter|gauge|histogram`)

// registrarMetric reads a call of gauge, counter or histogram.
func (f *sourceFile) registrarMetric(call *ast.CallExpr) (m sourceMetric) {
	m.kind = prometheusKind.FindString(strings.ToLower(calleeName(call)))
	if m.kind == "" {
		return m
	}
	var texts []string // The name, the description and the labels.
	for _, arg := range call.Args {
		texts = append(texts, f.prometheusText(arg))
	}
	if len(texts) > 0 {
		m.name = texts[0]
	}
	if len(texts) > 1 {
		m.text, m.labels = texts[1], texts[2:]
	}
	return m
}

// prometheusText is like stringOf, but also follows calls of httpapi's textName.
func (f *sourceFile) prometheusText(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return f.prometheusText(e.X) + f.prometheusText(e.Y)
	case *ast.CallExpr:
		if calleeName(e) == "textName" {
			return strings.ReplaceAll(f.stringOf(e.Args[0]), ".", "_")
		}
	}
	return f.stringOf(e)
}

func addAlerts(t *testing.T, tables pageTables) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(moduleRoot, "deploy/monitoring/alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range strings.Split(string(text), "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		field := func(prefix, value string) string {
			m := regexp.MustCompile(prefix + " (" + value + ")").FindStringSubmatch(rule)
			if m == nil {
				t.Fatalf("alerts.yaml: the alert %s needs %q", name, prefix)
			}
			return m[1]
		}
		after, err := time.ParseDuration(field("for:", `\w+`))
		if err != nil {
			t.Fatal(err)
		}
		tables.add("alerts", "`"+name+"`", field("severity:", `\w+`), durationText(after), field("# When:", ".+"), field("# Do:", ".+"))
	}
}
