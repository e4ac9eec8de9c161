"""The examples of docs/python.md, and what the package contains."""

import re
import subprocess
import sys

from support import ROOT

import tandem


def test_the_examples_print_what_their_comments_say(logged_in, capsys):
    page = (ROOT / "docs/python.md").read_text(encoding="utf-8")
    *examples, handler = re.findall(r"^```python\n(.*?)^```", page, re.S | re.M)
    assert len(examples) > 5
    names = {}
    for example in examples:
        exec(example, names)
        printed = capsys.readouterr().out.splitlines()
        for expected in re.findall(r"print\(.*\)  # (.*)", example):
            assert expected in printed, example
    assert handler in (ROOT / "examples/python/text.py").read_text()
    with names["client"] as client:
        assert client.call("text/total", ["to be", "or not to be"]) == 6


def test_the_worker_is_the_one_that_the_node_prints(cluster):
    with open(tandem.worker.__file__) as file:
        assert file.read() == cluster.run("node", "worker", "helper", "python")


def test_the_worker_needs_no_other_package():
    code = "import sys; from tandem import worker; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert "tandem.worker" in loaded
    assert not {"certifi", "asyncio", "tandem._client"} & set(loaded)


def test_the_blocking_client_loads_little():
    code = "import sys, tandem; tandem.Client('127.0.0.1:1'); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"asyncio", "ssl", "tarfile", "urllib.request"} & set(loaded)


def test_the_worker_of_an_app_loads_no_client():
    code = "import sys, tandem.__main__; tandem._connection.Connection.is_worker = True; "
    code += "tandem.App('a').function(tandem.current_job); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"tandem._client", "tandem._data", "tandem._gateway", "tandem._job"} & set(loaded)


def test_the_caller_of_an_app_loads_the_client_before_a_thread_can_call():
    code = "import sys, tandem; tandem.App('a'); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert {"tandem._blocking", "tandem._calls", "tandem._client", "tandem._handle"} <= set(loaded)


def test_a_star_imports_nothing_of_apps():
    code = "import sys; from tandem import *; print('pydantic' in sys.modules, 'local' in dir())"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False False\n"


def test_the_clients_and_the_worker_load_without_the_dependencies_of_apps():
    hide = "import sys; sys.modules.update(pydantic=None, pydantic_core=None, typing_extensions=None)"
    subprocess.check_call([sys.executable, "-c", f"{hide}; from tandem import *; import tandem.worker"])


def test_both_clients_have_the_same_methods():
    def public(cls):
        return {name for name in dir(cls) if not name.startswith("_")}

    assert public(tandem.Client) == public(tandem.AsyncClient)
    assert public(tandem.Call) == public(tandem.AsyncCall)
    assert public(tandem.Job) == public(tandem.AsyncJob)
    assert all(getattr(tandem, name).__name__ == name for name in tandem.__all__)
