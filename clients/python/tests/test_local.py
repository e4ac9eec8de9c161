"""tandem.local, the fixture for pytest, and how workers find an app."""

import asyncio
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import are_gone, eventually, written

import tandem

pytestmark = pytest.mark.usefixtures("command")

APP = """
import os, pathlib, sys, time, tandem
app = tandem.App("one", workers=1, ladder={"ask": "2m"})

@app.setup
def begin():
    print("setup")

@app.teardown
async def end():
    print("teardown")

@app.function
def sleep(seconds: float) -> int:
    pathlib.Path("pids").write_text(f"{os.getpid()} {os.getppid()}\\n")
    time.sleep(seconds)
    return 7
"""
MAIN = """
if __name__ == "__main__":
    with tandem.local(app):
        print(sleep.remote(float(sys.argv[1])), tandem.Client().call("one/sleep", {"seconds": 0}))
    assert "TANDEM_GATEWAY" not in os.environ
"""


def python(*args):
    return subprocess.run([sys.executable, *args], capture_output=True, text=True)


def test_one_file_is_enough():
    Path("my app.py").write_text(APP + MAIN)
    done = python("my app.py", "0")
    assert (done.stdout, done.stderr) == ("7 7\n", "setup\nteardown\n")
    assert are_gone(written(Path("pids")))


def test_clusters_start_and_close_in_any_thread_and_order():
    pools = {"who": {"command": ["sh", "-c", "echo $TANDEM_JOB_CALLER"], "protocol": "lines", "allow": ["web"]}}
    with ThreadPoolExecutor(1) as thread:
        first = thread.submit(tandem.local(pools=pools).start).result()
    with pytest.raises(tandem.Denied), tandem.Client() as client:  # On a server, this gives no rights either.
        client.exec("who", on_behalf_of="web")
    second = asyncio.run(tandem.local(pools=pools, owner="web").__aenter__())
    first.close()
    first.close()
    assert tandem.Client().exec("who", on_behalf_of="bob").stdout.startswith(b"web/bob")
    with pytest.raises(tandem.Denied, match="without a slash"), second.client(owner="web/bob") as client:
        client.exec("who")
    with first, pytest.raises(tandem.Denied), tandem.Client() as client:  # It is not the owner of the other cluster.
        client.exec("who")
    asyncio.run(asyncio.to_thread(second.close))
    assert not {"TANDEM_GATEWAY", "TANDEM_TOKEN"} & os.environ.keys()


def test_the_cluster_ends_after_a_kill():
    Path("main.py").write_text(APP + MAIN)
    with subprocess.Popen([sys.executable, "main.py", "600"]) as process:
        pids = written(Path("pids"))
        process.kill()
    eventually(lambda: are_gone(pids.split()[0]))


@pytest.mark.parametrize(
    ("source", "complaint"),
    [
        (APP + "with tandem.local(app): pass", 'below `if __name__ == "__main__":`'),
        (APP.replace('print("setup")', "1 / 0") + MAIN, "ZeroDivisionError"),
        (APP + "import functools\nsleep = functools.cache(sleep)" + MAIN, "put @app.function above"),
        ('import tandem\ntandem.local(tandem.App("one")).__enter__()', "has no function"),
    ],
    ids=["no guard", "setup fails", "outer decorator", "empty"],
)
def test_mistakes_are_explained(source, complaint):
    Path("main.py").write_text(source)
    done = python("main.py", "0")
    assert done.returncode == 1
    assert complaint in done.stderr


def test_workers_import_all_modules_that_add_to_an_app():
    Path("one.py").write_text('import tandem\napp = tandem.App("one", workers=1)')
    Path("library.py").write_text("def look(): return {}[1]")
    Path("errors.py").write_text("from one import app\napp.error(KeyError)")
    Path("main.py").write_text("""
import errors, library, one, tandem
look = one.app.function(library.look)
if __name__ == "__main__":
    with tandem.local(one.app):
        look.remote()
""")
    assert python("main.py").stderr.endswith("raise error\nKeyError: 1\n")


def test_two_functions_of_one_name_are_refused():
    def make():
        def wrapper():
            pass

        return wrapper

    app = tandem.App("twice")
    app.function(make())
    with pytest.raises(ValueError, match="has a function wrapper already"):
        app.function(make())


def test_a_missing_command_is_explained(monkeypatch):
    monkeypatch.setenv("PATH", os.devnull)
    with pytest.raises(tandem.Error, match="cannot find the command tandem"):
        tandem.local().__enter__()


def test_the_installed_command_comes_before_that_in_path(monkeypatch, tmp_path):
    info, script = tmp_path / "lib/tandem_actors-1.dist-info", tmp_path / "tandem"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Name: tandem-actors\n")
    (info / "RECORD").write_text("../tandem,,\n")
    script.write_text("#!/bin/sh\necho the installed one >&2\n")
    script.chmod(0o700)
    monkeypatch.syspath_prepend(info.parent)
    with pytest.raises(tandem.Error, match="the installed one"):
        tandem.local().start()


def test_the_command_learns_its_owner(monkeypatch):
    script = Path("command").absolute()
    script.write_text('#!/bin/sh\necho "owner $TANDEM_OWNER_PID." >&2\n')
    script.chmod(0o700)
    monkeypatch.setattr("tandem._local._find_command", lambda: str(script))
    with pytest.raises(tandem.Error, match=f"owner {os.getpid()}[.]"):
        tandem.local().__enter__()


def test_the_fixture_runs_the_apps_that_tests_import():
    Path("one.py").write_text(APP)
    Path("test_one.py").write_text("from one import sleep\ndef test(tandem_cluster): assert sleep.remote(0) == 7")
    is_installed = any(Path(tandem.__file__).parent.parent.glob("tandem_actors-*"))
    done = python("-m", "pytest", *([] if is_installed else ["-p", "tandem.pytest_plugin"]))
    assert "1 passed" in done.stdout, done.stdout


def test_settings_for_tandem_serve():
    Path("one.py").write_text(APP + "print('noise')")
    assert json.loads(python("-m", "tandem", "settings", "one").stdout)["pools"]["one"]["calls"] == ["one"]
    assert "name one of one.py:app" in python("-m", "tandem", "settings", "one.py:api").stderr
    assert "finds no module two" in python("-m", "tandem", "settings", "two:app").stderr


@pytest.mark.parametrize("owner", ["", "app:shop", "shop/ann", "token-1", "shop\n", "é", "x" * 65, "shop~SECRET", 7])
def test_an_owner_is_the_name_of_a_token(owner):
    with pytest.raises((TypeError, ValueError), match="owner") as caught:
        tandem.App("shop", owner=owner)
    assert "SECRET" not in str(caught.value)


OWNERS = """
import uuid, tandem
shop, mail = (tandem.App(name, owner=name, workers=1) for name in ("shop", "mail"))

@shop.function
def download() -> None: ...

@shop.function(cron="0 0 29 2 *")
def request() -> str:
    return download.options(unique="download", delay="1h").queue().id

@shop.function
def store(name: str) -> str:
    return name

@shop.function
def fan_in() -> list[str]:
    batch = uuid.uuid4()
    grouped = [store.options(group="index").queue(name) for name in "ab"]
    for name in "cd":
        store.options(batch=batch).queue(name)
    return [run.id for run in (*grouped, store.options(after=batch).queue("all"))]

@shop.function
def count(actor: str, endpoint: str) -> int:
    with tandem.Client(use="job") as client:
        return len(client.runs(actor=actor, endpoint=endpoint))

@mail.function
def caller() -> str:
    return tandem.current_job().caller

if __name__ == "__main__":
    with tandem.local(shop, mail) as cluster:
        print(caller.remote(), cluster.client().call("mail/caller", {}))
        client = cluster.client(owner="shop")
        while not client.schedules():
            pass
        scheduled = request.attach(client.run_schedule("shop/request").last_run).result()
        assert request() == scheduled
        download.attach(scheduled).cancel("Stop pressed")
        assert [store.attach(id).result() for id in fan_in.queue().result()] == ["a", "b", "all"]
        assert (count.remote("shop", "store"), count.remote("mail", "store")) == (5, 0)
    with tandem.local(mail):
        print(tandem.Client().call("mail/caller", {}))
"""


def test_calls_and_ticks_belong_to_the_owner_of_their_app():
    Path("owned.py").write_text(OWNERS)
    done = subprocess.run([sys.executable, "owned.py"], capture_output=True, text=True, timeout=120)
    assert [name.partition("/")[0] for name in done.stdout.split()] == ["mail", "anyone", "mail"], done.stderr
