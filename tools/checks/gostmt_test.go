package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
)

// detached lists the only files that may contain a go statement, with the reason why their goroutines
// are not waited for. The end of the process ends them. Everything else
// starts goroutines through sync.WaitGroup.Go or a Nursery, and waits for them.
var detached = map[string]string{
	"internal/command/node/exec.go":             "a second signal exits at once",
	"internal/command/node/printer.go":          "a write to a stopped terminal cannot be interrupted",
	"internal/command/node/top.go":              "a read of standard input cannot be interrupted",
	"internal/command/node/supervised_owner.go": "a read of standard input cannot be interrupted",
	"internal/node/runner/node.go":              "a further signal exits without waiting for the node",
	"internal/command/remote/input.go":          "a read of standard input cannot be interrupted",
	"internal/process/shim/signals_linux.go":    "the shim waits for signals until it exits",
	"internal/gateway/local_queue.go":           "a start outlasts its caller until its own deadline, so that a cancel finds its run",
	"internal/trust/keys/disk.go":               "a read from a disk that hangs cannot be interrupted",
	"internal/registrar/daemon/stop.go":         "a part that hangs must not keep the registrar from exiting",
}

func TestGoStatements_haveOwners(t *testing.T) {
	eachFile(t, func(path, _ string) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if g, ok := n.(*ast.GoStmt); ok && detached[filepath.ToSlash(path)] == "" {
				t.Errorf("%v: go statement without an owner", fset.Position(g.Pos()))
			}
			return true
		})
	})
}
