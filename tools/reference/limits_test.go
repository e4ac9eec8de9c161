package reference

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestDocs_limits(t *testing.T) {
	t.Parallel()
	tables := make(pageTables)
	for _, f := range productSource(t).files {
		for line, comments := range f.marked("Limit") {
			for _, c := range comments {
				cells, err := f.limitCells(c.text, line)
				if err != nil {
					t.Errorf("%v: %v; see tools/reference/doc.go", c.at, err)
					continue
				}
				tables.add(c.argument, cells...)
			}
		}
	}
	addClientLimits(t, tables)
	tables.wantPage(t, "limits")
}

var clientLimit = regexp.MustCompile(`(?m)^(?:#|//) Limit \((\w+)\): (.*\n(?:(?:#|//) .*\n)*)(?:[\w ]+ = ([\d_ <*]+)(?:\.0)?(?:;|  #|$))?`)

// addClientLimits adds the limits of the clients. Their constants are valid in Go, too.
func addClientLimits(t *testing.T, tables pageTables) {
	t.Helper()
	root := os.DirFS(moduleRoot)
	python, _ := fs.Glob(root, "clients/python/src/tandem/*.py") // The patterns are valid.
	typescript, _ := fs.Glob(root, "clients/typescript/src/*.ts")
	for _, name := range slices.Concat(python, typescript) {
		source, err := fs.ReadFile(root, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range clientLimit.FindAllStringSubmatch(string(source), -1) {
			text, value := strings.NewReplacer("\n#", "", "\n//", "", "\n", "").Replace(m[2]), m[3]
			for placeholder, unit := range map[string]string{"{seconds}": "time.Second", "{milliseconds}": "time.Millisecond"} {
				if strings.Contains(text, placeholder) {
					text, value = strings.ReplaceAll(text, placeholder, "{}"), "("+value+") * "+unit
				}
			}
			cells, err := limitAbove("const limit = "+value, text)
			if err != nil {
				t.Errorf("%s: %s: %v; see tools/reference/doc.go", name, text, err)
				continue
			}
			tables.add(m[1], cells...)
		}
	}
}

// limitAbove returns the row for the text of a comment that stands above the first line of code.
func limitAbove(code, text string) ([]string, error) {
	tree := &sourceTree{positions: token.NewFileSet(), constants: make(map[string]sourceConstant)}
	parsed, err := parser.ParseFile(tree.positions, "", "package p\n"+code, 0)
	if err != nil {
		return nil, err
	}
	f := &sourceFile{File: parsed, tree: tree}
	f.indexConstants()
	return f.limitCells(text, 2)
}

func TestLimits_takeTheirValuesFromTheCode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ value, code, want string }{
		{"{}", "const a = 250_000", "250,000"},
		{"{bytes}", "const a = 3 << 19", "1,536 KiB"},
		{"{}", "const a = 7 * 24 * time.Hour", "7 days"},
		{"{} or {other bytes}", "var a = min(cmp.Or(b, time.Minute), other)", "1 minute or 1 GiB"},
		{"{}", `var a = flag(&b, "name", 1500*time.Millisecond)`, "1,500 ms"},
		{"{B}", "var a = T{A: 1, B: 2}", "2"},
		{"{}", "var a = f(1, 2)", "error"},
		{"{missing}", "const a = 1", "error"},
		{"{} or 5 s", "const a = 1", "error"},
	} {
		got := "error"
		if cells, err := limitAbove(c.code+"\nconst other = 1 << 30", "What: "+c.value+". It fails."); err == nil {
			got = cells[1]
		}
		if got != c.want {
			t.Errorf("%s above %s: got %s, want %s", c.value, c.code, got, c.want)
		}
	}
}

var (
	limitForm        = regexp.MustCompile(`^(.+?): (.+?)\. (.+?\.)(?: Setting: (.+)\.)?$`)
	limitPlaceholder = regexp.MustCompile(`\{(\w*?) ?(bytes)?\}`)
)

// limitCells returns the row for the text of a comment that stands above this line.
func (f *sourceFile) limitCells(text string, line int) ([]string, error) {
	cells := limitForm.FindStringSubmatch(text)
	if cells == nil {
		return nil, errors.New(`a limit needs the form "What: value. What happens."`)
	}
	cells = cells[1:]
	if !limitPlaceholder.MatchString(cells[1]) || strings.ContainsAny(limitPlaceholder.ReplaceAllString(cells[1], ""), "0123456789") {
		return nil, errors.New("the value of a limit must come from the code")
	}
	var err error
	for i := range cells {
		cells[i] = limitPlaceholder.ReplaceAllStringFunc(cells[i], func(placeholder string) string {
			m := limitPlaceholder.FindStringSubmatch(placeholder)
			values := f.numbersAt(line, m[1])
			if len(values) != 1 || values[0].Kind() != constant.Int {
				err = fmt.Errorf("%s does not stand for exactly one constant number", placeholder)
				return ""
			}
			n, _ := constant.Int64Val(values[0].Value)
			switch {
			case values[0].isDuration:
				return durationText(time.Duration(n))
			case m[2] != "":
				return sizeText(n)
			}
			return countText(n)
		})
	}
	return cells, err
}

// numbersAt returns the constant numbers in a line. If the line sets a default with cmp.Or, only that call counts.
// With a name, it returns the field of that name in the line, or else the constant of the package.
func (f *sourceFile) numbersAt(line int, name string) (numbers []sourceValue) {
	var scope ast.Node = f.File
	var named ast.Expr = ast.NewIdent(name)
	ast.Inspect(f.File, func(node ast.Node) bool {
		if call, ok := node.(*ast.CallExpr); ok && calleeName(call) == "Or" && f.position(call.Pos()).Line == line {
			scope = call
		}
		if field, ok := node.(*ast.KeyValueExpr); ok && isIdent(field.Key, name) && f.position(field.Pos()).Line == line {
			named = field.Value
		}
		return true
	})
	if name != "" {
		return []sourceValue{f.evaluate(named)}
	}
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.ValueSpec: // Its names would count as further numbers.
			for _, value := range node.Values {
				ast.Inspect(value, visit)
			}
			return false
		case ast.Expr:
			if f.position(node.Pos()).Line != line {
				return true
			}
			if v := f.evaluate(node); v.Kind() == constant.Int {
				numbers = append(numbers, v)
				return false
			}
			_, isField := node.(*ast.SelectorExpr)
			return !isField
		}
		return true
	}
	ast.Inspect(scope, visit)
	return numbers
}

// countText separates thousands by commas.
func countText(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", countText(n/1000), n%1000)
}

// sizeText uses the largest unit that is exact.
func sizeText(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for len(units) > 1 && n%1024 == 0 {
		n, units = n/1024, units[1:]
	}
	return countText(n) + " " + units[0]
}

// durationText uses the largest unit that is exact.
func durationText(d time.Duration) string {
	for _, unit := range []struct {
		length    time.Duration
		one, many string
	}{
		{24 * time.Hour, "day", "days"},
		{time.Hour, "hour", "hours"},
		{time.Minute, "minute", "minutes"},
		{time.Second, "s", "s"},
		{time.Millisecond, "ms", "ms"},
	} {
		if d == unit.length {
			return "1 " + unit.one
		}
		if d%unit.length == 0 {
			return countText(int64(d/unit.length)) + " " + unit.many
		}
	}
	return d.String()
}
