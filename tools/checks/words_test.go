package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A reservedWord has one meaning in the whole tree.
type reservedWord struct {
	meaning   string
	dirs      []string // Names may have the word in these directories, and below them.
	onlyTypes bool     // Functions, fields and values may have it anywhere.
}

var reservedWords = map[string]reservedWord{
	"ledger": {meaning: "what servers share", dirs: []string{"internal/enroll", "internal/command/machine"}},
	"line": {meaning: "a line of text", onlyTypes: true, dirs: []string{
		"e2e", "internal/base/process", "internal/command", "internal/job/pool", "tools",
	}},
	"offer": {meaning: "the dispatcher's notice that runs could begin", dirs: []string{
		"internal/job/queue", "internal/job/runs/manager", "internal/registrar/dispatch",
	}},
	"place": {meaning: "where an actor is started", dirs: []string{"cluster"}},
	"session": {meaning: "a login to the dashboard", dirs: []string{
		"internal/base/keys", "internal/registrar/httpapi", "internal/serve/web",
	}},
	"term": {meaning: "the time for which a node holds a name", dirs: []string{
		"cluster", "clustertest", "e2e", "internal/base/lease",
	}},
	"ticket": {meaning: "the secret that admits a direct connection", dirs: []string{"transport"}},
}

// exemptNames have a reserved word in another meaning. They are listed by package.
var exemptNames = map[string][]string{
	// These are released.
	"cluster":           {"Offer"},
	"transport":         {"Offer", "OfferThen"},
	"internal/job/runs": {"Offer"}, // The field is encoded by its name.

	// These are the words of Raft and MCP.
	"internal/registrar/history/replica":     {"raftTerm"},
	"internal/registrar/history/store":       {"Term", "AppliedTerm"},
	"internal/gateway":                       {"headerMCPSession"},
	"internal/gateway/mcpserver":             {"headerMCPSession", "mcpSession"},
	"internal/gateway/mcpserver/integration": {"mcpSession"},
}

func TestWords_haveOneMeaning(t *testing.T) {
	t.Parallel()
	for _, file := range goFiles(t) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for name, word := range misusedWords(filepath.ToSlash(file), f) {
			t.Errorf("%s: %s: %q means %s; choose another word, or add the package to reservedWords if it means that",
				file, name, word, reservedWords[word].meaning)
		}
	}
}

func TestMisusedWords(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		file, source string
		isRefused    bool
	}{
		{"journal/a.go", "type line struct{}", true},
		{"journal/a.go", "type a struct{ oldTerms int }", true},
		{"journal/a.go", "type a interface{ Offer() }", true},
		{"journal/a.go", "func (a) newTLSSession() {}", true},
		{"journal/a.go", "const maxTickets = 1", true},
		{"journal/ledger_test.go", "", true},
		{"clustertest/a.go", "type place int", true},
		{"journal/a.go", "func readLine() {}", false},
		{"journal/a.go", "type terminal struct{ replace, deadline int }", false},
		{"journal/a_test.go", "func TestA_offersNothing() {}", false},
		{"cluster/internal/engine/term.go", "type Term int", false},
		{"transport/a.go", "func (Port) Offer() {}", false},
	} {
		f, err := parser.ParseFile(token.NewFileSet(), tt.file, "package p;"+tt.source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := misusedWords(tt.file, f); (len(got) > 0) != tt.isRefused {
			t.Errorf("%s with %q: got %v, want refused = %v", tt.file, tt.source, got, tt.isRefused)
		}
	}
}

var (
	wordInName = regexp.MustCompile(`[A-Z]?[a-z]+`)
	testName   = regexp.MustCompile(`^(Test|Example|Benchmark|Fuzz)`)
)

// misusedWords maps the names of a file to the reserved words that its package may not use. It skips local variables,
// and the names of tests, which are sentences.
func misusedWords(file string, f *ast.File) map[string]string {
	dir := path.Dir(file)
	contains := func(parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") }
	found := make(map[string]string)
	check := func(name string, isType bool) {
		if testName.MatchString(name) || slices.Contains(exemptNames[dir], name) {
			return
		}
		for _, part := range wordInName.FindAllString(name, -1) {
			word := strings.TrimSuffix(strings.ToLower(part), "s")
			rule, isReserved := reservedWords[word]
			if isReserved && (isType || !rule.onlyTypes) && !slices.ContainsFunc(rule.dirs, contains) {
				found[name] = word
			}
		}
	}
	check(path.Base(file), false)
	for n := range ast.Preorder(f) {
		_, isType := n.(*ast.TypeSpec)
		for _, id := range namesDeclaredBy(n) {
			check(id.Name, isType)
		}
	}
	return found
}

// namesDeclaredBy returns the names of the types, functions, fields and package-level values that n itself declares.
func namesDeclaredBy(n ast.Node) (names []*ast.Ident) {
	var fields []*ast.Field
	switch n := n.(type) {
	case *ast.File:
		return packageValues(n)
	case *ast.TypeSpec:
		return []*ast.Ident{n.Name}
	case *ast.FuncDecl:
		return []*ast.Ident{n.Name}
	case *ast.StructType:
		fields = n.Fields.List
	case *ast.InterfaceType:
		fields = n.Methods.List
	}
	for _, field := range fields {
		names = append(names, field.Names...)
	}
	return names
}

// packageValues returns the names of the constants and variables of f that are outside of functions.
func packageValues(f *ast.File) (names []*ast.Ident) {
	ast.Inspect(f, func(n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok {
			names = append(names, spec.Names...)
		}
		_, isBody := n.(*ast.BlockStmt)
		return !isBody
	})
	return names
}
