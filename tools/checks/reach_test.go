package checks

import (
	"go/types"
	"slices"
	"strings"
	"testing"
)

// Go compiles the methods of a generic type again in each package that can reach the type, through fields and the
// signatures of methods, exported or not. Dozens of packages use the types below, so one such field or method can add
// half a minute to a build with the tests. An interface or a function value that does not name the type ends the path.
func TestTypes_reachNoCostlyGenericTypes(t *testing.T) {
	t.Parallel()
	const parent, child = "cluster.Parent[", "cluster.Child["
	rules := []struct{ common, costly, holder string }{ // The holder does reach the costly type.
		{"cluster.Node", "spread.backlog", "internal/protocol/spread.Dispatcher"},
		{"cluster.Node", "transport.watchedConn", "transport.NATS"},
		{"journal.Node", "journal.Ring[", "journal.Collector"},
		{"journal.Node", "fairbox.Box[", "internal/base/fairbox.Box"},
		{"internal/gateway.Gateway", "mcp.ServerSession", "internal/gateway/mcpserver.Server"},
		{"internal/job.Job", parent, "cluster.Task"},
		{"internal/job/pool.Config", child, "cluster.Task"},
		{"internal/job/runs.Reader", parent, "cluster.Task"},
		{"internal/registrar/daemon.Config", "server.ipQueue[", "transport/broker.Broker"},
		{"server.Config", "puddle.Pool[", "internal/registrar/history/postgres.Store"},
		{"server.Server", child, "internal/node/runner.Node"},
	}
	var names []string
	for _, r := range rules {
		names = append(names, r.common, r.holder)
	}
	byName := importTypes(t, names)
	for _, r := range rules {
		if pathTo(r.costly, byName[r.holder], map[string]bool{}) == nil {
			t.Errorf("%s does not reach %s, so the rule for %s checks nothing", r.holder, r.costly, r.common)
		}
		if path := pathTo(r.costly, byName[r.common], map[string]bool{}); path != nil {
			t.Errorf("each package that uses %s compiles generic types, because of this path:\n%s", r.common, strings.Join(path, "\n"))
		}
	}
}

// importTypes returns the types with names like "internal/job.Job".
func importTypes(t *testing.T, names []string) map[string]types.Type {
	t.Helper()
	dirs := make([]string, len(names))
	for i, name := range names {
		dirs[i], _, _ = strings.Cut(name, ".")
	}
	packages := importPackages(t, dirs)
	byName := map[string]types.Type{}
	for i, name := range names {
		object := packages[dirs[i]].Scope().Lookup(strings.TrimPrefix(name, dirs[i]+"."))
		if object == nil {
			t.Fatalf("there is no type %s", name)
		}
		byName[name] = object.Type()
	}
	return byName
}

// pathTo returns the named types that lead from typ to a type whose name has the prefix, or nil.
func pathTo(prefix string, typ types.Type, seen map[string]bool) (path []string) {
	typ = types.Unalias(typ)
	if _, isNamed := typ.(*types.Named); isNamed {
		name := typ.String()
		if seen[name] {
			return nil
		}
		seen[name] = true
		path = []string{name}
		if strings.HasPrefix(types.TypeString(typ, (*types.Package).Name), prefix) {
			return path
		}
	}
	for _, part := range partsOf(typ) {
		if rest := pathTo(prefix, part, seen); rest != nil {
			return append(path, rest...)
		}
	}
	return nil
}

// partsOf returns the types that the compiler loads with typ.
func partsOf(typ types.Type) (parts []types.Type) {
	switch typ := typ.(type) {
	case *types.Named:
		parts = append(slices.Collect(typ.TypeArgs().Types()), typ.Underlying())
		for method := range typ.Methods() {
			parts = append(parts, method.Type())
		}
	case *types.Interface:
		for method := range typ.Methods() {
			parts = append(parts, method.Type())
		}
	case *types.Struct:
		for field := range typ.Fields() {
			parts = append(parts, field.Type())
		}
	case *types.Tuple:
		for v := range typ.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Signature:
		parts = append(parts, typ.Params(), typ.Results())
	case *types.Map:
		parts = append(parts, typ.Key(), typ.Elem())
	case interface{ Elem() types.Type }:
		parts = append(parts, typ.Elem())
	}
	return parts
}
