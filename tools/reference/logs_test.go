package reference

import (
	"cmp"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// logTables assigns folders to the tables of logs.tmpl. The first match counts.
var logTables = []struct {
	name    string
	folders *regexp.Regexp
}{
	{"nats", regexp.MustCompile(`^transport`)},
	{"machines", regexp.MustCompile(`^internal/(enroll|command/machine|node/joiner|node/server)`)},
	{"history", regexp.MustCompile(`^internal/registrar/(history|dispatch)`)},
	{"registrars", regexp.MustCompile(`^(discovery|internal/registrar|internal/command/registrar)`)},
	{"pools", regexp.MustCompile(`^internal/(job|node/poolset)`)},
	{"http", regexp.MustCompile(`^internal/(gateway|serve|link/tunnel|trust/keys|node/otelsetup)`)},
	{"nodes", regexp.MustCompile(``)},
}

// A logEvent is a message with all places that log it.
type logEvent struct {
	at     token.Position
	levels []string
	table  string
	text   string
}

func TestDocs_logs(t *testing.T) {
	t.Parallel()
	events := make(map[string]*logEvent)
	for _, f := range productSource(t).files {
		collectLogEvents(t, f, events)
	}
	tables := make(pageTables)
	for message, e := range events {
		if e.text == "" || slices.Contains(e.levels, "") {
			t.Errorf(`%v: the event %q needs a comment "// Log: ..."; see tools/reference/doc.go`, e.at, message)
			continue
		}
		tables.add(e.table, "`"+message+"`", strings.Join(e.levels, ", "), e.text)
	}
	tables.wantPage(t, "logs")
}

func collectLogEvents(t *testing.T, f *sourceFile, events map[string]*logEvent) {
	t.Helper()
	comments := f.marked("Log")
	ast.Inspect(f.File, func(node ast.Node) bool {
		level, message := f.logged(node)
		if message == "" || level == "debug" {
			return true
		}
		e := cmp.Or(events[message], &logEvent{at: f.position(node.Pos())})
		events[message] = e
		c := f.takeComment(comments, node)
		if level = cmp.Or(level, c.argument); !slices.Contains(e.levels, level) {
			e.levels = append(e.levels, level)
		}
		if c.text == "" {
			return true
		}
		if e.text != "" {
			t.Errorf("%v: the event %q has a comment at another place, too", c.at, message)
		}
		e.text = c.text
		for _, table := range logTables {
			if table.folders.MatchString(f.dir) {
				e.table = table.name
				break
			}
		}
		return true
	})
	wantNoComments(t, comments, "log event")
}

var logMethod = regexp.MustCompile(`^(Info|Warn|Error)(Context)?$`)

// logged returns the message that node logs, if any. The level is empty if it is a variable. The linter ensures that
// messages are constants.
func (f *sourceFile) logged(node ast.Node) (level, message string) {
	switch node := node.(type) {
	case *ast.CompositeLit: // An entry of a table, like {slog.LevelInfo, "message"}.
		if len(node.Elts) > 1 && slogLevel(node.Elts[0]) != "" {
			return slogLevel(node.Elts[0]), f.stringOf(node.Elts[1])
		}
	case *ast.CallExpr:
		name, args := calleeName(node), node.Args
		if (name == "Log" || name == "LogAttrs" || name == "NewRecord") && len(args) > 2 {
			return slogLevel(args[1]), f.stringOf(args[2])
		}
		m := logMethod.FindStringSubmatch(name)
		if m != nil && m[2] == "" && len(args) > 0 {
			return strings.ToLower(m[1]), f.stringOf(args[0])
		}
		if m != nil && len(args) > 1 {
			return strings.ToLower(m[1]), f.stringOf(args[1])
		}
	}
	return "", ""
}

// slogLevel returns "warn" for slog.LevelWarn and so on, and "" for other expressions.
func slogLevel(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok && isIdent(s.X, "slog") && strings.HasPrefix(s.Sel.Name, "Level") {
		return strings.ToLower(strings.TrimPrefix(s.Sel.Name, "Level"))
	}
	return ""
}
