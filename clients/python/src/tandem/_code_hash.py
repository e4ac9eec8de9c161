"""The hash by which servers tell that two machines take the same arguments.

Unlike the hash in the list of machines, it covers libraries, and Django tasks that are not imported yet.
"""

from __future__ import annotations

import binascii
import inspect
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from ._app import App

_INSTALLED = {"site-packages", "dist-packages"}
_FIXED = tuple(os.path.dirname(file) + os.sep for file in (os.__file__, __file__))
_WITHOUT_CODE = {"__pycache__", "locale", "node_modules", "static", "templates"}
_MAX_FOLDERS = 1000  # In one package. More would slow the start of each worker.


def code_hash(app: App) -> str:
    """Returns a hash of the code of app, in whatever folder that is, or "" if a part cannot be read."""
    try:
        facts = [*_parameters(app), *_modules(app), *(fact for top in app._code_folders() for fact in _files(top))]
    except Exception:  # Without a hash, runs only take more tries.
        return ""
    return f"{binascii.crc32(ascii(sorted(facts)).encode()):08x}"


def _parameters(app: App) -> Iterator[str]:
    """Describes the functions, because settings may choose among several in one file."""
    for name, endpoint in app._endpoints.items():
        yield f"{name} {inspect.getargs(inspect.unwrap(endpoint.function).__code__)}"


def _modules(app: App) -> Iterator[str]:
    """Describes the app's own modules by their text, and libraries by the size of their files."""
    own = {name.partition(".")[0] for name in app._modules}
    for name, module in list(sys.modules.items()):
        file = inspect.getattr_static(module, "__file__", None)  # Unlike getattr, it does not load a lazy module.
        if not isinstance(file, str) or not os.path.isabs(file):
            continue
        is_installed = not _INSTALLED.isdisjoint(file.split(os.sep))
        is_library = name.partition(".")[0] not in own if is_installed else file.startswith(_FIXED)
        is_text = file.endswith(".py") and not is_library
        yield f"{name} {binascii.crc32(Path(file).read_bytes()) if is_text else os.path.getsize(file)}"


def _files(top: str) -> Iterator[str]:
    """Describes all modules below top."""
    for count, (folder, below, files) in enumerate(os.walk(top, followlinks=True)):
        if count == _MAX_FOLDERS:
            raise OverflowError(f"{top} has too many folders")
        below[:] = [name for name in below if name.isidentifier() and name not in _WITHOUT_CODE]
        for file in (Path(folder, name) for name in files if name.endswith((".py", ".pyc", ".so"))):
            yield f"{file.relative_to(top)} {binascii.crc32(file.read_bytes())}"
