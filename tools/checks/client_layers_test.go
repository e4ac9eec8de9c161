package checks

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A clientLayer is a group of a client's files. They may import each other and earlier layers, but not in a cycle.
// Imports of types and imports inside functions count.
type clientLayer struct{ name, files string }

var pythonLayers = []clientLayer{
	{"base", "_background _data _errors _fork _io _logs _offline _options _order _parent _poll _reason _repeats _retry _usertext _wire"},
	{"values", "_classes _compare _digest _durations _encoded _frames _json _libraries _marks _own_json _plain _plan _raised _schema _sets _signature _tagged _unformatted _values _walk _written"},
	{"files", "_archive _decide _fetch _files _manifest _patterns"},
	{"gateway", "_address _dial _gateway _http _job_gateway _learned _outage _pin _route _saved _tls _token _trace"},
	{"jobs", "_attach _cancel _feeder _job _map _program _queued _schedules _scope _start _submit"},
	{"client", "_blocking _client _io_asyncio _io_blocking _loop"},
	{"apps", "_after _app _around _calls _claim _connection _cron _definition _docstring _endpoint _entity _function _handle _handler _kind"},
	{"entry", "__init__ __main__ _asgi _code _code_hash _django_follower _django_test _django_worker _executor _local _serve _sources django pytest_plugin testing"},
}

var typeScriptLayers = []clientLayer{
	{"base", "errors iterators json loss middleware offline options page parent platform streams upload waiting"},
	{"files", "changes decide folder manifest patterns tar"},
	{"gateway", "connection frames gateway https learned outage pin route saved search token trace trust undici user"},
	{"jobs", "batches find input job map programs queue repeat runs schedules start typed work"},
	{"entry", "client disk index names testing"},
}

func TestClientLayers_importsGoDown(t *testing.T) {
	t.Parallel()
	python := readImports(t, "clients/python/src/tandem", ".py", pythonImports)
	for _, problem := range python.problems(pythonLayers) {
		t.Error("Python:", problem)
	}
	typeScript := readImports(t, "clients/typescript/src", ".ts", typeScriptImports)
	for _, problem := range typeScript.problems(typeScriptLayers) {
		t.Error("TypeScript:", problem)
	}
}

// An importGraph has the files that each file of a package imports. The names have no extensions.
type importGraph map[string][]string

func readImports(t *testing.T, dir, extension string, importsOf func(source string) []string) importGraph {
	t.Helper()
	graph, root := importGraph{}, os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		file, isSource := strings.CutSuffix(path, extension)
		if err != nil || !isSource {
			return err
		}
		source, err := fs.ReadFile(root, path)
		graph[file] = importsOf(string(source))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return graph
}

func (g importGraph) problems(layers []clientLayer) (found []string) {
	levels := map[string]int{}
	for level, layer := range layers {
		for file := range strings.FieldsSeq(layer.files) {
			if _, ok := g[file]; !ok {
				found = append(found, file+" has a layer, but does not exist")
			}
			if _, ok := levels[file]; ok {
				found = append(found, file+" has two layers")
			}
			levels[file] = level
		}
	}
	visited := map[string]bool{}
	for _, file := range slices.Sorted(maps.Keys(g)) {
		found = append(found, g.cycles(file, nil, visited)...)
		level, hasLayer := levels[file]
		if !hasLayer {
			found = append(found, file+" has no layer")
			continue
		}
		for _, dep := range g[file] {
			if _, ok := g[dep]; !ok {
				found = append(found, fmt.Sprintf("%s imports %s, which is no file of the package", file, dep))
			} else if levels[dep] > level {
				found = append(found, fmt.Sprintf("%s (%s) imports upward: %s (%s)", file, layers[level].name, dep, layers[levels[dep]].name))
			}
		}
	}
	return found
}

// cycles describes the cycles that a search from file meets. path has the imports that have led to file.
func (g importGraph) cycles(file string, path []string, visited map[string]bool) (found []string) {
	if i := slices.Index(path, file); i >= 0 {
		return []string{"cycle: " + strings.Join(path[i:], " -> ") + " -> " + file}
	}
	if visited[file] {
		return nil
	}
	visited[file] = true
	for _, dep := range g[file] {
		found = append(found, g.cycles(dep, append(path, file), visited)...)
	}
	return found
}

var (
	pythonText       = regexp.MustCompile(`"""(?s:.*?)"""|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|#.*`)
	pythonImport     = regexp.MustCompile(`(?m)^ *(?:from (\S+) )?import (\([^)]*\)|.*)`)
	pythonName       = regexp.MustCompile(`([\w.*]+)(?: as \w+)?`)
	typeScriptImport = regexp.MustCompile(`\b(?:from|import)[\s(]*["'](\.[^"']+)\.js["']`)
)

// pythonImports leaves out tandem.worker, which joins the package when that is built, and imports nothing of it.
func pythonImports(source string) (files []string) {
	for _, statement := range pythonImport.FindAllStringSubmatch(pythonText.ReplaceAllString(source, ""), -1) {
		from := statement[1]
		if strings.HasPrefix(from, ".") {
			from = "tandem" + from
		}
		for _, name := range pythonName.FindAllStringSubmatch(statement[2], -1) {
			path := strings.FieldsFunc(from+"."+name[1]+".__init__", func(r rune) bool { return r == '.' })
			if path[0] == "tandem" && path[1] != "worker" {
				files = append(files, path[1])
			}
		}
	}
	return slices.Compact(files)
}

func typeScriptImports(source string) (files []string) {
	for _, match := range typeScriptImport.FindAllStringSubmatch(source, -1) {
		files = append(files, strings.TrimPrefix(match[1], "./"))
	}
	return files
}

func TestClientLayers_findsEachProblem(t *testing.T) {
	t.Parallel()
	graph := importGraph{"a": {"b"}, "b": {"a"}, "c": {"d"}, "d": {"a", "App"}, "e": nil}
	got := graph.problems([]clientLayer{{"low", "a b c d"}, {"high", "d f"}})
	want := []string{
		"d has two layers",
		"f has a layer, but does not exist",
		"cycle: a -> b -> a",
		"c (low) imports upward: d (high)",
		"d imports App, which is no file of the package",
		"e has no layer",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClientLayers_seesEachFormOfImport(t *testing.T) {
	t.Parallel()
	got := pythonImports(`"""An example:
    from tandem import App
"""
import os, tandem.a
from . import (
    b as other,  # (a comment)
    c,
)
if TYPE_CHECKING:
    from .d import X, Y
def f():
    from tandem.e import Z
    import tandem
`)
	if want := strings.Fields("a b c d e __init__"); !slices.Equal(got, want) {
		t.Errorf("Python: got %q, want %q", got, want)
	}
	got = typeScriptImports(`import type {
  X,
} from "./a.js";
import "./b.js";
import { open } from "node:fs";
export * from './c.js';
type Y = import("./d.js").Y;
`)
	if want := strings.Fields("a b c d"); !slices.Equal(got, want) {
		t.Errorf("TypeScript: got %q, want %q", got, want)
	}
}
