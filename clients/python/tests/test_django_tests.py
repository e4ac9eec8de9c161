"""The tests of a Django project never reach its real databases through the workers of tandem.local."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from support import eventually

from tandem._django_follower import NO_TEST_YET, VARIABLE, State, _Follower

RUNNER = "-m", "django", "test", "--noinput", "--testrunner=store.early.Runner"
PARALLEL = "--parallel=2", "store.early.ParallelWithOwnCluster", "store.early.ParallelWithSharedCluster"


@pytest.fixture
def python(command, tmp_path, monkeypatch):
    """Runs Python for the project in store/, and returns the real databases and mailboxes that anybody has opened."""
    pytest.importorskip("django.tasks")
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parent), prepend=os.pathsep)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "store.settings")

    def run(*arguments):
        subprocess.run([sys.executable, "-B", *arguments], cwd=tmp_path, check=True, timeout=600)
        return [file.name for file in tmp_path.glob("real-*")]

    return run


@pytest.mark.parametrize("tests", [["store.early.Workers"], PARALLEL], ids=["serial", "parallel"])
def test_workers_follow_the_runner_of_django(python, tests):
    assert python(*RUNNER, *tests) == []


@pytest.fixture
def postgres(monkeypatch):
    """Gives the project a server that lacks its real database, so that any connection to that fails."""
    programs = Path(sys.executable).parent
    if not (programs / "postgres").exists():
        pytest.skip("needs PostgreSQL beside the interpreter; see .ci/python")
    launcher = ["unshare", "--map-user=1"] if os.getuid() == 0 else []  # PostgreSQL refuses to run as root.
    with tempfile.TemporaryDirectory() as name:
        for key in [key for key in os.environ if key.startswith("PG")]:
            monkeypatch.delenv(key)
        variables = {"PGHOST": name, "PGUSER": "test", "PGDATA": f"{name}/data", "STORE_POSTGRES": "test_but_real"}
        for key, value in variables.items():
            monkeypatch.setenv(key, value)
        subprocess.run([*launcher, programs / "initdb", "-NUtest", "-Atrust", "-EUTF8"], check=True)
        with subprocess.Popen([*launcher, programs / "postgres", "-F", "-h", "", "-k", name]) as server:
            try:
                eventually(lambda: subprocess.run([programs / "pg_isready", "-dpostgres"]).returncode == 0)
                yield
            finally:
                server.send_signal(signal.SIGQUIT)


def test_workers_let_django_drop_the_test_database_of_postgres(python, postgres):
    assert python(*RUNNER, "store.early.Workers") == []


def test_spawned_processes_have_their_own_copy_of_postgres(python, postgres, monkeypatch):
    monkeypatch.setenv("STORE_START", "spawn")
    assert python(*RUNNER, *PARALLEL) == []


def test_a_copy_of_sqlite_in_memory_is_blamed_on_parallel(python, monkeypatch):
    monkeypatch.setenv("STORE_START", "forkserver")
    tests = "store.early.ParallelInMemory", "store.early.ParallelWithSharedCluster"
    assert "real-default" not in python(*RUNNER, "--parallel=2", *tests)


def test_workers_follow_pytest_django(python, monkeypatch):
    pytest.importorskip("pytest_django")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "pytest_django.plugin,tandem.pytest_plugin")
    assert python("-m", "pytest", "--noconftest", "--pyargs", "store.with_pytest") == []


def test_a_program_that_is_no_test_keeps_the_real_settings(python):
    program = """
import tandem, django.test, django.core.management
from store import work
django.core.management.call_command("migrate", run_syncdb=True)
work.orders().create()
with tandem.local(work.plain):
    assert work.delete.remote() == 1
    work.notify.remote()
"""
    assert "real-mail" in python("-c", program)


def test_a_program_need_not_keep_or_close_its_cluster(python):
    program = """
import gc, tandem, unittest
from store import work
kept = tandem.local(work.app).start()
tandem.local(work.plain).start()
gc.collect()
work.describe.remote()
"""
    python("-c", program)


def test_workers_follow_a_program_only_once_it_begins_a_test(python, monkeypatch):
    for name in "PYTEST_VERSION", "PYTEST_CURRENT_TEST":
        monkeypatch.delenv(name, raising=False)
    program = """
import tandem
from tandem._django_test import _Server
from store import work
work.settings.DISCOUNT = 5
answer, _Server.on_state = _Server.on_state, None  # A job would fail if it asked.
with tandem.local(work.plain):
    assert work.describe.remote()[-1] == 0
    _Server.on_state = answer
    import django.test.utils, pytest
    assert work.describe.remote()[-1] == 0
    django.test.utils.setup_test_environment()
    assert work.describe.remote()[-1] == 5
    with pytest.raises(tandem.RemoteError, match="not a test database"):
        work.delete.remote()
"""
    assert python("-c", program) == []


def test_a_worker_does_not_trust_the_socket_of_another_user(tmp_path, monkeypatch):
    (tmp_path / "socket").touch()
    monkeypatch.setenv(VARIABLE, str(tmp_path / "socket"))
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    with pytest.raises(RuntimeError, match="this user has no socket"):
        _Follower().ask("state")
    monkeypatch.setenv(NO_TEST_YET, "1")
    assert _Follower().ask("state") is None


@pytest.mark.parametrize(
    ("of_test", "of_worker", "passed_on", "is_isolated", "is_allowed"),
    [
        ({"NAME": "test_shop"}, "shop", [], True, True),
        ({"NAME": "shop"}, "shop", [], True, False),
        ({"NAME": "test_shop"}, "test_shop", [], True, False),  # It is the real name.
        ({"NAME": "test_shop"}, "test_shop", ["default"], True, True),
        ({"NAME": "shop"}, "test_shop", ["default"], True, False),
        ({"NAME": "shop", "TEST": {"TANDEM_ALLOW": True}}, "shop", [], True, True),
        ({"NAME": "shop"}, "shop", [], False, True),
        ({"NAME": "scratch"}, "shop", [], False, False),
        ({"NAME": "shop", "HOST": "scratch"}, "shop", [], False, False),
    ],
)
def test_a_worker_gets_only_a_database_for_tests(of_test, of_worker, passed_on, is_isolated, is_allowed):
    for_tests = ["default"] if of_test["NAME"].startswith("test_") else []
    state = State({}, {"default": of_test}, for_tests, passed_on, is_isolated, is_shared=False)
    assert (state.refusal("default", {"NAME": of_worker}) == "") == is_allowed
