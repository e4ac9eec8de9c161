package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
)

// bounded lists the only files that may drop the error of a Publish that answers no request, with the reason why their
// messages fit into the least max_payload. A repeat does not mend a message that is too large. The bus carries an
// answer in pieces, or tells the requester why not; see package oversize.
var bounded = map[string]string{
	"discovery/client_outbox.go":                 "payloadLimit and largestOp bound the parts of a log",
	"internal/actor/lease/client.go":             "holder.fit bounds a request",
	"internal/actor/lease/roll.go":               "it has one id",
	"internal/actor/lease/server.go":             "holder.fit bounds an answer",
	"internal/actor/lease/sharedlist.go":         "it has one name",
	"internal/registrar/dispatch/watch.go":       "makeRoom bounds the news",
	"internal/actor/staying/node.go":             "it has one duration",
	"internal/actor/staying/server.go":           "it is empty",
	"internal/enroll/membership/uplink.go":       "MaxDescription bounds it",
	"internal/node/runner/policy.go":             "it has one hash",
	"internal/node/runner/workload.go":           "MaxDescription bounds it",
	"internal/registrar/daemon/fitness.go":       "it is about the few servers",
	"internal/registrar/dispatch/loop.go":        "Notice.Split fits it",
	"internal/registrar/history/replica/lane.go": "pieceSize bounds it",
	"internal/registrar/history/replica/link.go": "pieceSize bounds it",
	"internal/registrar/machines/cordon.go":      "it has one policy",
	"internal/registrar/machines/servers.go":     "it is about the few servers",
	"internal/journal/collect.go":                "it is empty",
	"internal/journal/history.go":                "it is one byte, or a receipt that fits",
	"internal/journal/no_queue.go":               "it is one byte",
	"internal/journal/report.go":                 "encodeReport fits it",
	"transport/direct_handshake.go":              "it has a few addresses",
	"transport/port_backup.go":                   "it is a probe",
}

func TestPublish_dropsNoErrorOfAGrowingMessage(t *testing.T) {
	eachFile(t, func(path, _ string) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if a, ok := n.(*ast.AssignStmt); ok && dropsPublish(a) && bounded[filepath.ToSlash(path)] == "" {
				t.Errorf("%v: a message that is too large would be lost: use Request, or bound it and list the file", fset.Position(a.Pos()))
			}
			return true
		})
	})
}

// dropsPublish reports whether a has the form _ = bus.Publish(subject, reply, data), and is no answer.
func dropsPublish(a *ast.AssignStmt) bool {
	call, isCall := a.Rhs[0].(*ast.CallExpr)
	if !isCall || len(call.Args) != 3 || !hasName(a.Lhs[0], "_") {
		return false
	}
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	return isMethod && method.Sel.Name == "Publish" && !hasName(call.Args[0], "reply")
}

func hasName(e ast.Expr, name string) bool {
	ident, ok := e.(*ast.Ident)
	return ok && ident.Name == name
}
