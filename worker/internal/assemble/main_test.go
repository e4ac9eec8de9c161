package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAssemble_workerPyIsCurrent(t *testing.T) {
	t.Parallel()
	want, err := assemble(os.DirFS("../../python"), order)
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../../worker.py")
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("worker/worker.py is stale: make your change in worker/python, and run: go generate ./worker")
	}
}

func modules(a, b string) fstest.MapFS {
	return fstest.MapFS{
		"__init__.py": {Data: []byte(`"""All."""` + "\n")},
		"a.py":        {Data: []byte(`"""First."""` + "\n" + a + "\n")},
		"b.py":        {Data: []byte(`"""Second."""` + "\n" + b + "\n")},
	}
}

func TestAssemble_mergesImports(t *testing.T) {
	t.Parallel()
	dir := modules(
		"import os\nfrom typing import TYPE_CHECKING, Any\n\nif TYPE_CHECKING:\n    import asyncio\n\nx = 1",
		"import io\nimport os\nfrom typing import Any\n\nfrom .a import (\n    x,\n)\n\ndef f():\n    import ctypes",
	)
	const want = notice + `"""All."""

from typing import Any, TYPE_CHECKING
import io
import os

if TYPE_CHECKING:
    import asyncio


# ---- a.py: First.

x = 1


# ---- b.py: Second.

def f():
    import ctypes
`
	if got, err := assemble(dir, []string{"a", "b"}); got != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestAssemble_refusesWhatOneFileCannotHold(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, order, want string }{
		{"x = 1", "y = 1", "a", "b.py: add it to the order"},
		{"x: int = 1", "def x(): ...", "a b", "a.py also defines x"},
		{"w, x = 1, 2", "y = x = 1", "a b", "a.py also defines x"},
		{"x = 1", "from .a import x", "b a", "no earlier module"},
		{"x = 1", "from . import a", "a b", "no earlier module"},
		{"x = 1", "from .a import x as y", "a b", "has an alias"},
		{"x = 1", "import os as x", "a b", "without an alias"},
		{"x = 1", "def f():\n    from .a import x", "a b", "must stand at the top"},
		{"if TYPE_CHECKING:\n    from .b import y", "y = 1", "a b", "must stand at the top"},
	} {
		_, err := assemble(modules(c.a, c.b), strings.Fields(c.order))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q and %q: got %v, want %q", c.a, c.b, err, c.want)
		}
	}
}
