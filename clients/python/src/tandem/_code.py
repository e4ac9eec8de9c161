"""Finds the code of an app while it is imported. A node needs that to tell whether the app has changed."""

from __future__ import annotations

import ast
import base64
import contextlib
import hashlib
import importlib.util
import os
import re
import sys
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ._sources import import_from

_INSTALLED = {"site-packages", "dist-packages"}
_FIXED = tuple(os.path.dirname(file) + os.sep for file in (os.__file__, __file__))
_DYNAMIC = {"import_module", "__import__", "iter_modules", "walk_packages", "import_string", "run_module"}
_BY_FILE = {"spec_from_file_location", "SourceFileLoader", "run_path", "addsitedir"}
_IMPORT = re.compile(rb"\n[ \t]*(?:from|import) +(\w[\w.]*)")
_MAX_PARSED = 512 << 10  # Parsing is slow. After so many bytes, a module counts as one that computes its imports.
_MAX_FOLDERS = 1000  # So many are searched for modules whose names an app computes.


class Code:
    """The app's own modules count by their text, and libraries by the size and time of their files."""

    def __init__(self, target: str) -> None:
        self._package = re.split(r"[.:]", target)[0]
        self._sources: dict[str, bytes | None] = {}  # None stands for a file that an import would use if it existed.
        self._unscanned: list[tuple[str, str]] = []
        self._libraries: set[str] = set()
        self._folders: set[str] = set()
        self._errors: dict[str, str] = {}
        self._is_partial = False
        self._size = 0
        self._unparsed: set[str] = set()
        self._found: dict[str, list[str]] = {}
        import_from(self._add)

    def report(self) -> dict[str, Any]:
        """Returns what has been imported, and what its functions may import later. The import may have failed."""
        for name in list(sys.modules):
            if isinstance(file := _members(name).get("__file__"), str):
                self._add(name, file)
        while self._unscanned:
            self._scan(*self._unscanned.pop())
        libraries = hashlib.sha256(sys.version.encode())
        for file in sorted(self._libraries):
            if stamp := _stamp(file):
                libraries.update(ascii(stamp).encode())
        return {
            "sources": {
                file: None if text is None else base64.b64encode(text).decode() for file, text in self._sources.items()
            },
            "folders": sorted(self._folders),
            "libraries": libraries.hexdigest(),
            "errors": self._errors,
            "partial": self._is_partial,
        }

    def _add(self, name: str, file: str) -> bytes | None:
        """Notes the file of a module, and returns its text unless Python may take it from its cache."""
        file = os.path.abspath(file)
        is_installed = not _INSTALLED.isdisjoint(file.split(os.sep))
        is_library = name.partition(".")[0] != self._package if is_installed else file.startswith(_FIXED)
        if is_library or not file.endswith(".py"):
            self._libraries.add(file)
        elif file not in self._sources:
            self._sources[file] = None
            with contextlib.suppress(OSError):
                text = self._sources[file] = Path(file).read_bytes()
                self._size += len(text)
                if self._size > _MAX_PARSED:
                    self._unparsed.add(file)
                self._unscanned.append((name, file))
                _remove_stale_cache(file)
        return None if file in self._unparsed else self._sources.get(file)

    def _scan(self, name: str, file: str) -> None:
        """Adds the modules that a module names."""
        package = name if os.path.basename(file) == "__init__.py" else name.rpartition(".")[0]
        text = self._sources[file] or b""
        try:
            names = _likely_imports(text) if file in self._unparsed else _imports(ast.parse(text, file))
        except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
            self._errors[file] = "".join(traceback.format_exception_only(type(error), error))
            return
        for imported in names:
            if imported is None:
                self._add_project(package, os.path.dirname(file))
                continue
            try:
                self._add_name(importlib.util.resolve_name(imported, package))
            except ImportError:  # It would fail in the app, too.
                pass
            except Exception:  # Packages may put anything into __path__, and bring finders of their own.
                self._is_partial = True

    def _add_name(self, name: str) -> list[str]:
        """Adds the files that an import of name tries, and returns the folders of its submodules. It runs no code."""
        if name in sys.modules:
            return list(_members(name).get("__path__", ()))
        if name in self._found:
            return self._found[name]
        parent, _, last = name.rpartition(".")
        stems = [os.path.join(folder, last) for folder in (self._add_name(parent) if parent else sys.path)]
        for stem in stems:
            self._add(name, stem + ".py")
            self._add(name, os.path.join(stem, "__init__.py"))
        spec = None if parent else importlib.util.find_spec(name)  # An editable install need not be in sys.path.
        if spec and spec.has_location and spec.origin:
            self._add(name, spec.origin)
            stems = list(spec.submodule_search_locations or ())
        self._found[name] = stems
        return stems

    def _add_project(self, package: str, folder: str) -> None:
        """Adds all modules in and beside the outermost package. Those beside an installed one are libraries."""
        while package:
            outer, _, last = package.rpartition(".")
            above, base = os.path.split(folder)
            if base != last or os.path.basename(above) in _INSTALLED:
                break
            package, folder = outer, above
        if folder not in self._folders:
            self._add_folder(package, folder)

    def _add_folder(self, package: str, top: str) -> None:
        """Adds all modules below top."""
        for folder, below, files in os.walk(top, followlinks=True):
            is_loop = os.path.islink(folder) and Path(folder).parent.resolve().is_relative_to(Path(folder).resolve())
            is_foreign = "pyvenv.cfg" in files or "conda-meta" in below or os.path.basename(folder) in _INSTALLED
            if folder in self._folders or ((is_foreign or is_loop) and folder != top):
                below.clear()
                continue
            if len(self._folders) == _MAX_FOLDERS:
                self._is_partial = True
                return
            self._folders.add(folder)
            names = set(below) - {"__pycache__", "node_modules"}
            below[:] = sorted(name for name in names if name.replace("-", "_").isidentifier())
            for file in sorted(files):
                if re.fullmatch(r"[\w-]+\.py", file):  # This must cover the new files that the node looks for.
                    parts = package, *Path(folder).relative_to(top).parts, file[:-3].removesuffix("__init__")
                    self._add(".".join(filter(None, parts)), os.path.join(folder, file))


def _members(name: str) -> dict[str, Any]:
    """Returns the variables of an imported module. Unlike vars, it does not make a lazy module load."""
    try:
        return dict(object.__getattribute__(sys.modules[name], "__dict__"))
    except (AttributeError, KeyError):
        return {}


def _imports(tree: ast.AST) -> Iterator[str | None]:
    """Yields the names that may be imported as modules, and None for a name that is computed."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            prefix = "." * node.level + (f"{node.module}." if node.module else "")
            yield from (prefix + alias.name for alias in node.names)
        elif isinstance(node, ast.Call) and _last_name(node.func) in _DYNAMIC:
            first = node.args[0] if len(node.args) == 1 else None
            yield first.value if isinstance(first, ast.Constant) and isinstance(first.value, str) else None
        elif isinstance(node, ast.Call) and _loads_by_path(node):
            yield None


def _likely_imports(text: bytes) -> Iterator[str | None]:
    """Stands in for _imports without parsing."""
    yield None
    yield from (name.decode() for name in _IMPORT.findall(b"\n" + text))


def _loads_by_path(call: ast.Call) -> bool:
    """Reports whether call runs a file, or may extend sys.path after the import."""
    name = _last_name(call.func)
    if name == "exec":
        return any(_last_name(node) in ("read", "read_text", "read_bytes") for node in ast.walk(call))
    if isinstance(call.func, ast.Attribute) and _last_name(call.func.value) == "path":
        return call.col_offset > 0 and ast.unparse(call.func.value) == "sys.path"
    return name in _BY_FILE


def _last_name(node: ast.AST) -> str:
    return getattr(node, "attr", getattr(node, "id", ""))


def _stamp(file: str) -> tuple[str, int, int] | None:
    try:
        stat = os.stat(file)
    except NotADirectoryError:  # It is in an archive.
        return _stamp(os.path.dirname(file))
    except OSError:
        return None
    return file, stat.st_size, stat.st_mtime_ns


def _remove_stale_cache(file: str) -> None:
    """Removes the .pyc of file unless it is newer. Python compares sizes and whole seconds, and misses quick edits."""
    cache = importlib.util.cache_from_source(file)
    source = os.stat(file)
    if os.stat(cache).st_mtime_ns <= max(source.st_mtime_ns, source.st_ctime_ns):
        os.remove(cache)
