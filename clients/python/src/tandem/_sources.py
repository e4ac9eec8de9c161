"""Imports modules from given texts. With --reload, a worker thus runs the last good code, whatever its files hold."""

from __future__ import annotations

import base64
import contextlib
import importlib.util
import json
import linecache
import os
import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType


def import_from(read: Callable[[str, str], bytes | None]) -> None:
    """Makes imports ask read for the text of a module, by its name and file. After None, they go on as usual."""
    usual = SourceFileLoader.get_code

    def get_code(self: SourceFileLoader, fullname: str) -> CodeType | None:
        text = read(fullname, os.path.abspath(self.path))
        if text is None:
            return usual(self, fullname)
        code = self.source_to_code(text, self.path)
        with contextlib.suppress(SyntaxError, UnicodeError):  # The compiler may accept any bytes in comments.
            lines = [line + "\n" for line in importlib.util.decode_source(text).removesuffix("\n").split("\n")]
            linecache.cache[self.path] = len(text), None, lines, self.path  # For tracebacks.
        return code

    # A finder would miss the modules that are loaded by their files, or by the finder of an editable install.
    SourceFileLoader.get_code = get_code  # type: ignore[method-assign, assignment]


def use_snapshot(file: str) -> None:
    """Makes imports use the texts that the node has saved in file."""
    with open(file, "rb") as saved:
        texts = {path: base64.b64decode(text) for path, text in json.load(saved).items() if text is not None}
    import_from(lambda _, path: texts.get(path))
    sys.meta_path.append(_RemovedFinder(set(texts)))


class _RemovedFinder:
    """Finds the modules whose files have been removed or renamed since the snapshot."""

    def __init__(self, files: set[str]) -> None:
        self._files = files

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        for folder in sys.path if path is None else path:
            stem = os.path.abspath(os.path.join(folder, name.rpartition(".")[2]))
            for file in os.path.join(stem, "__init__.py"), stem + ".py":
                if file in self._files:
                    return importlib.util.spec_from_file_location(name, file)
        return None
