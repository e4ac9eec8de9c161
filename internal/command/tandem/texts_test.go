package tandem

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/registrar"
)

// leadIns are the words of prose after which our texts name a command. After other words, node and registrar are nouns.
var leadIns = []string{"and", "but", "by", "current", "for", "or", "run", "see", "use", "when", "which", "with"}

// ofNodeAndRegistrar are the files with help that only the programs node and registrar show.
var ofNodeAndRegistrar = []string{"../../command/node/root.go", "../../command/registrar/root.go"}

// onlyOfRegistrar are the functions that make the commands which only the program registrar has.
var onlyOfRegistrar = []string{"listCommand", "findCommand", "getCommand", "evictCommand", "declareDeadCommand", "drainCommand"}

// A text must name a command as users of tandem type it. A command's own text must also go through cli.Named.
func TestTexts_nameTheRightCommand(t *testing.T) {
	t.Parallel()
	files := 0
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "testkit" || d.Name() == "testdata":
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		case slices.Contains(ofNodeAndRegistrar, filepath.ToSlash(path)):
			return nil
		}
		files++
		for _, mistake := range mistakesIn(t, path, nil) {
			t.Error(mistake)
		}
		return nil
	})
	if err != nil || files < 100 {
		t.Fatalf("read %d files: %v", files, err)
	}
}

func TestTexts_mistakesAreFound(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]int{
		`cli.Errorf(1, "see: tandem ps", "the node runs")`:        0,
		`fmt.Println(cli.Named("end it: tandem cancel"))`:         0,
		`cli.Errorf(1, "wait until some node runs it", "")`:       0,
		`cli.IfTandem("", "registrar find")`:                      0,
		`fmt.Println("end it: tandem cancel")`:                    1,
		`cli.Errorf(1, "", "see: tandem actors")`:                 1,
		`cli.Errorf(1, "see: node ps", "")`:                       1,
		`cli.Errorf(1, "release it with node queue release", "")`: 1,
		`cli.Errorf(1, "see: registrar declare-dead", "")`:        1,
		`cli.Errorf(1, "see: tandem registrar list", "")`:         1,
		`cli.Errorf(1, "see: tandem start --buffer", "")`:         1,
		`cli.Errorf(1, "see: tandem members", "")`:                1,
		`cli.Errorf(1, "see: bin/tandem ps", "")`:                 1,
		`cli.Errorf(1, "see: 'tandem ps'", "")`:                   1,
	} {
		if got := mistakesIn(t, "../../command/x.go", "package x; func f() { "+code+" }"); len(got) != want {
			t.Errorf("%s has the mistakes %q, want %d", code, got, want)
		}
	}
}

// mistakesIn checks the strings in a file of Go, or in source if that is not nil.
func mistakesIn(t *testing.T, path string, source any) (mistakes []string) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	isCommand := strings.Contains(filepath.ToSlash(path), "/command/")
	ast.PreorderStack(file, nil, func(n ast.Node, above []ast.Node) bool {
		if f, ok := n.(*ast.FuncDecl); ok && file.Name.Name == "registrar" && slices.Contains(onlyOfRegistrar, f.Name.Name) {
			return false
		}
		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			return true
		}
		text, _ := strconv.Unquote(literal.Value) // The parser has checked it.
		if !slices.ContainsFunc([]string{"node", "registrar", "tandem"}, func(program string) bool { return strings.Contains(text, program) }) {
			return true
		}
		if isNotForTandem(literal, above[len(above)-1]) {
			return true
		}
		if mistake := mistakeIn(text, isNamedAt(append(above, n)), isCommand); mistake != "" {
			mistakes = append(mistakes, fmt.Sprintf("%v: %s", set.Position(n.Pos()), mistake))
		}
		return true
	})
	return mistakes
}

// isNotForTandem reports whether tandem never prints literal, because it is a key or is meant for node and registrar.
func isNotForTandem(literal ast.Expr, parent ast.Node) bool {
	switch parent := parent.(type) {
	case *ast.KeyValueExpr:
		return parent.Key == literal
	case *ast.CallExpr:
		return nameOfNode(parent.Fun) == "IfTandem" && parent.Args[1] == literal
	}
	return false
}

// mention matches what may name a command: the word before it, what follows that word, a program, and a command.
var mention = regexp.MustCompile(`(\w*)(^|[^\w-])(tandem|node|registrar)[ \n]([\w-]+)`)

// mistakeIn returns what is wrong with the commands in text, or "". isNamed says that text goes through cli.Named, and
// isCommand that it belongs to a command.
func mistakeIn(text string, isNamed, isCommand bool) string {
	if found := foreignPattern().FindString(text); isNamed && found != "" {
		return fmt.Sprintf("%q is not in the help of tandem", found)
	}
	for _, m := range mention.FindAllStringSubmatch(text, -1) {
		before, gap := strings.ToLower(m[1]), m[2]
		program, command := m[3], m[4]
		exists := cli.Named("tandem "+command) != "tandem "+command
		inProse := before != "" && (gap == " " || gap == "\n")
		if program != "tandem" {
			isNoun := inProse && !slices.Contains(leadIns, before)
			if !isNoun && (exists || registrar.Commands()[command] != nil) {
				return fmt.Sprintf("%q: write the command as users of tandem type it", m[0])
			}
			continue
		}
		switch {
		case !exists && isNamed && !inProse && gap != "/":
			return fmt.Sprintf("%q: tandem has no such command", m[0])
		case exists && isCommand && !isNamed:
			return fmt.Sprintf("%q is neither in a hint nor in help: put it into one, or through cli.Named", m[0])
		case exists && isNamed && cli.Named(m[0]) == m[0]:
			return fmt.Sprintf("%q: cli.Named does not see a command after %q", m[0], gap)
		}
	}
	return ""
}

// namedHolder matches the names of the fields, variables and functions whose texts go through cli.Named.
var namedHolder = regexp.MustCompile(`(?i:hint)|^(Short|Long|Example|Named|Line|keysStep|printAdvice)$|Help$|^usage|^exitCodes$`)

// isNamedAt reports whether the last node of path is a part of a hint, of help, or of an argument of cli.Named.
func isNamedAt(path []ast.Node) bool {
	for i := len(path) - 2; i >= 0; i-- {
		var holder ast.Node
		switch n := path[i].(type) {
		case *ast.CallExpr:
			if text := nameOfNode(n.Fun); text == "Errorf" && !makesError(n) {
				return len(n.Args) > 1 && path[i+1] == n.Args[1]
			} else if isFlag(n) {
				return true
			}
			holder = n.Fun
		case *ast.KeyValueExpr:
			holder = n.Key
		case *ast.AssignStmt:
			holder = n.Lhs[max(0, slices.IndexFunc(n.Rhs, func(e ast.Expr) bool { return e == path[i+1] }))]
		case *ast.ValueSpec:
			holder = n.Names[0]
		case *ast.FuncDecl:
			holder = n.Name
		}
		if namedHolder.MatchString(nameOfNode(holder)) {
			return true
		}
	}
	return false
}

// isFlag reports whether call defines a flag.
func isFlag(call *ast.CallExpr) bool {
	return regexp.MustCompile(`^(String|Bool|Int|Uint|Duration|Var)\w*$`).MatchString(nameOfNode(call.Fun)) && len(call.Args) >= 3
}

// makesError reports whether n is a call that makes an error from a message alone.
func makesError(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := call.Fun.(*ast.SelectorExpr)
	return ok && slices.Contains([]string{"fmt.Errorf", "errors.New", "web.Problemf"}, nameOfNode(f.X)+"."+f.Sel.Name)
}

// nameOfNode returns the last name in an expression like a.b, or "".
func nameOfNode(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name
	case *ast.SelectorExpr:
		return n.Sel.Name
	}
	return ""
}
