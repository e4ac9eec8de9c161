"""The tests of a Django project never reach its real databases through the workers of tandem.local."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from support import eventually

from tandem._django_follower import State

RUNNER = "-m", "django", "test", "--noinput", "--testrunner=store.early.Runner"
PARALLEL = "--parallel=2", "store.early.ParallelWithOwnCluster", "store.early.ParallelWithSharedCluster"


@pytest.fixture
def python(command, tmp_path, monkeypatch):
    """Runs Python for the project in store/, and returns the real databases and mailboxes that anybody has opened."""
    pytest.importorskip("django.tasks")
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parent), prepend=os.pathsep)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "store.settings")

    def run(*arguments):
        subprocess.run([sys.executable, "-B", *arguments], cwd=tmp_path, check=True)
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
