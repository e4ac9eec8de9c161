"""Edits the code of apps while tandem local and tandem start run them."""

import json
import os
import py_compile
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import ROOT, eventually

import tandem

APP = """
import pathlib, tandem, words
app = tandem.App("edited", workers=1)

@app.function
def word() -> str:
    print("asked for", words.WORD)
    pathlib.Path("generated.py").write_text(repr(words.WORD))
    return words.WORD

@app.entity
class Counter:
    n = 0

    def next(self) -> str:
        from parts import late
        self.n += 1
        return f"{words.WORD} {late.WORD} {self.n}"
"""

TWO_USERS = """
import edited, tandem
call = edited.Counter.of("shared").next
call.options(on_behalf_of="ann").remote()
tandem.cancel_entity(edited.Counter.of("shared"))
try:
    raise SystemExit("the loss of state was missed: " + call.options(on_behalf_of="bob").remote())
except tandem.StateGone:
    pass
"""


def save(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def save_unseen(name, text):
    """Leaves a .pyc of the old text that Python takes for valid, as after two saves within a second."""
    py_compile.compile(name)
    before = os.stat(name)
    save(name, text)
    os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns))


class Terminal:
    def __init__(self, *args):
        self.log = Path(f"{args[0]}.log")
        with self.log.open("wb") as out:
            self.process = subprocess.Popen(["tandem", *args, "--python", sys.executable], stdout=out, stderr=out)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGINT)
        self.process.wait()
        print(self.log.read_text())

    def shows(self, pattern, times=1):
        return eventually(lambda: re.findall(pattern, self.log.read_text())[times - 1 :], self.log.read_text)[0]

    def connect(self):
        return tandem.Client(self.shows(r"TANDEM_GATEWAY=(\S+)"))

    def reload(self):
        before = self.log.read_text().count("settings reloaded")
        self.process.send_signal(signal.SIGUSR2)
        self.shows("settings reloaded", before + 1)


@pytest.fixture(autouse=True)
def project(command, environment):
    save("edited.py", APP)
    save("words.py", "WORD = 'a'")
    save("parts/__init__.py", "# A long module.\n" * 10_000)
    save("parts/late.py", "WORD = 'x'")


def count(client, key="k"):
    return client.call(f"entity:edited.Counter:{key}/next", {})


def test_local_answers_with_the_last_good_code_that_was_saved():
    with Terminal("local", "--app", "edited:app", "--reload") as local, local.connect() as client:
        assert count(client) == "a x 1"
        assert client.call("edited/word", {}) == "a"
        local.shows(r"edited \| asked for a\n")
        save("edited.py", APP)
        save("caller.py", "import edited")
        assert count(client) == "a x 2"
        assert "code changed" not in local.log.read_text()

        save_unseen("words.py", "WORD = 'b'")
        assert count(client) == "b x 1"

        save("parts/late.py", "def (")
        assert count(client) == "b x 2"
        local.shows(r"\| SyntaxError")
        os.remove("parts/late.py")
        save("words.py", "from added import WORD")
        assert count(client, "new") == "b x 1"
        local.shows(r"\| ModuleNotFoundError: No module named 'added'\n")
        save("parts/late.py", "WORD = 'y'")
        save("added.py", "import time; open('hangs', 'w'); time.sleep(600)")
        eventually(Path("hangs").exists)
        with pytest.raises(tandem.Timeout):
            client.call("edited/word", {}, timeout=0.1)
        save("added.py", "WORD = 'c'")
        assert count(client) == "c y 1"

        save("edited.tmp", APP + "@app.function\ndef more() -> int: return 1")
        os.replace("edited.tmp", "edited.py")
        assert client.call("edited/more", {}) == 1


def test_serve_holds_the_calls_of_another_node():
    with Terminal("local", "--nodes=1") as local, local.connect() as client:
        serve = Terminal("start", "edited.py", "--reload")
        with serve, ThreadPoolExecutor() as threads:
            serve.shows("serving apps")
            assert count(client) == "a x 1"
            save("words.py", "WORD = 'b'")
            counts = threads.map(lambda key: count(client, key), ["k", "k", "other"])
            assert client.call("edited/word", {}) == "b"
            assert sorted(counts) == ["b x 1", "b x 1", "b x 2"]
            serve.shows(r"edited \| asked for b\n")
            save("edited.py", "1 / 0")
            assert count(client, "new") == "b x 1"
            serve.shows(r"\| ZeroDivisionError")
            save("edited.py", APP)
            assert count(client) == "b x 3"
            assert [count(client.with_options(on_behalf_of=user)) for user in ("ann", "bob")] == ["b x 4", "b x 5"]


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_an_entity_that_cannot_be_forked_is_refused_at_the_start_and_at_a_reload():
    good = "import tandem\napp = tandem.App('edited', fork=True)\n@app.entity\nclass Counter:\n def next(_): return 1\n"
    bad = good + "import threading; threading.Thread(target=threading.Event().wait, name='odd', daemon=True).start()"
    save("edited.py", bad)
    with Terminal("local", "--nodes=1", "--app", "edited:app") as local:
        local.shows(r"started threads \(odd\)")
        assert local.process.wait() != 0
    save("edited.py", good)
    with Terminal("local", "--nodes=1", "--app", "edited:app") as local, local.connect() as client:
        assert count(client) == 1
        save("edited.py", bad)
        local.process.send_signal(signal.SIGUSR2)
        local.shows(r"reload failed.*started threads \(odd\)")
        assert count(client, "new") == 1


def test_a_signal_ends_entities_only_if_their_code_has_changed():
    save("words.py", "import sys; sys.path.append('env/site-packages'); from library import WORD")
    save("env/site-packages/library.py", "WORD = 'a'")
    save("edited.py", APP.replace("from parts import late", "late = __import__('parts.' + 'late').late"))
    with Terminal("local", "--nodes=1", "--app", "edited:app") as local, local.connect() as client:
        assert count(client) == "a x 1"
        os.utime("edited.py")
        local.reload()
        assert count(client) == "a x 2"
        save_unseen("parts/late.py", "WORD = 'y'")
        local.reload()
        assert count(client) == "a y 1"
        save("env/site-packages/library.py", "WORD = 'new'")
        local.reload()
        assert count(client) == "new y 1"
        subprocess.run([sys.executable, "-c", TWO_USERS], check=True)
        local.shows("export TANDEM_TOKEN=anyone~local")


@pytest.mark.parametrize(
    "text",
    [
        "def f(name): __import__('plugins.' + name)",
        "def f(): runpy.run_path('plugins/a-b.py')",
        "def f(): exec(open('plugins/a-b.py').read())",
        "def f(): sys.path.append('plugins')",
        pytest.param("#" * 600_000, id="too long to parse"),
    ],
)
def test_code_counts_that_no_import_statement_names(text):
    save("parts/late.py", text)
    save(".elsewhere/a-b.py", "-" * 100_000 + "1")  # The parser runs out of memory.
    os.symlink(".elsewhere", "plugins")
    os.symlink("..", "parts/loop")
    latin = "# coding: latin-1\r\nimport inspect\r\ndef f(): 'é'\r\nassert 'é' in inspect.getsource(f)"
    Path("words.py").write_bytes(latin.encode("latin-1"))
    command = sys.executable, "-m", "tandem", "settings", "edited:app"
    output = subprocess.check_output(command, env={**os.environ, "TANDEM_CODE_REPORT": "1"}, text=True)
    sources = json.loads(re.findall("^code (.*)", output, re.MULTILINE)[0])["sources"]
    assert sources[os.path.abspath("plugins/a-b.py")]
    assert os.path.abspath("parts/loop/words.py") not in sources


def test_workers_in_node_js_are_reloaded_too(monkeypatch):
    monkeypatch.setenv("TMPDIR", os.getcwd())
    folders = [folder for folder in os.get_exec_path() if not Path(folder, "registrar").exists()]
    if not (node := shutil.which("node", path=os.pathsep.join(folders))):
        pytest.skip("needs Node.js")
    shutil.copy(ROOT / "worker/worker.cjs", ".")
    save("node.yaml", f"pools: {{edited.Counter: {{command: [{node}, main.mjs], per_key: true}}}}")
    main = "import w from './worker.cjs'; import a from './a.cjs'; let n = 0; w.serve({next: () => `${a} ${++n}`})"
    save("main.mjs", main)
    save("a.cjs", "module.exports = require('./b')")
    save("b.js", "module.exports = 'a'")
    with Terminal("local", "--config", "node.yaml", "--reload") as local, local.connect() as client:
        assert count(client) == "a 1"
        local.reload()
        save("b.js", "(")
        save("main.mjs", "throw new Error('typo')")
        assert (count(client), count(client, "new")) == ("a 2", "a 1")
        local.shows("Error: typo")
        save("main.mjs", main)
        save("b.js", "module.exports = 'b'")
        assert count(client) == "b 1"
        assert [folder.stat().st_mode & 0o777 for folder in Path().glob("tandem-code-*")] == [0o700]
    assert not list(Path().glob("tandem-code-*"))


SLOW_HOOK = """
import time, tandem
app = tandem.App("edited", workers=1, deploy_wait="1h")

@app.around
def slow():
    print("hook")
    time.sleep(0.3)  # The run counts as running before its values are read.
    yield

@app.function
def scan(page: int):
    return tandem.current_job().attempt
"""


def test_runs_wait_for_a_reload_that_can_take_them():
    save("edited.py", SLOW_HOOK)
    with Terminal("local", "--app", "edited:app", "--reload") as local, local.connect() as client:
        args = {"page": 1, "dpi": 300}, {"page": "iv"}, {"page": "i" * 50_000}
        runs = [client.start("edited/scan", arg, queue=True).id for arg in args]
        eventually(lambda: all("waits for a deploy" in str(client.get_run(id).waits) for id in runs))
        assert "'dpi' is no parameter" in client.get_run(runs[0]).reason
        save("edited.py", SLOW_HOOK.replace("page: int", "page, dpi=0"))
        eventually(lambda: all(client.get_run(id).state == "ok" for id in runs))
        assert not any(client.get_run(id).attempts for id in runs)
