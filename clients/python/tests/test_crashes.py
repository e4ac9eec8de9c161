"""What a crash of an app's worker tells its caller."""

import importlib
import sys

import pytest

import tandem

SOURCE = """import os, resource, tandem
if "TANDEM_WORKER" in os.environ:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    os.abort()
app = tandem.App("aborts", workers=1)
@app.function
def one() -> None: pass
"""


def test_a_crash_before_the_app_exists_shows_its_line(command, tmp_path, monkeypatch):
    (tmp_path / "aborts.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    app = importlib.import_module("aborts").app
    try:
        with pytest.raises(tandem.Error, match=r"aborts.py\W+line 4 in <module>"), tandem.local(app):
            pass
    finally:
        del sys.modules["aborts"]
