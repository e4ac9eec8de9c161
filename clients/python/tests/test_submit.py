"""Calls that go on while their caller does something else."""

import asyncio
import math
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import SLEEPER, are_gone, eventually, written

import tandem
from tandem import _io_asyncio
from tandem._io import Interrupted
from tandem._io_blocking import complete
from tandem._loop import Loop, wait_for


def test_results_and_errors(client):
    data = os.urandom(2_000_000)
    calls = [client.submit("test/echo", n) for n in range(150)]
    large, failure = client.submit("test/reverse", data), client.submit("test/fail", "the key")
    assert [call.result() for call in reversed(calls)] == list(reversed(range(150)))
    assert large.result() == large.result() == data[::-1]
    with pytest.raises(tandem.RemoteError, match="the key") as caught:
        failure.result()
    assert failure.done()
    assert caught.value.id == failure.id != ""
    failure.cancel()
    with pytest.raises(tandem.BadRequest, match="returns a stream"):
        client.submit("test/mirror").result()
    with pytest.raises(TypeError, match="cannot be sent"):
        client.submit("test/echo", object())


def test_programs(client):
    assert client.submit_exec("sh", ["cat; echo hi"]).result().stdout == b"hi\n"
    assert client.submit_exec("sh", ["exit 3"], check=False).result().status == 3
    with pytest.raises(tandem.ExitError, match="no luck"):
        client.submit_exec("sh", ["echo no luck >&2; exit 3"]).result()


@pytest.mark.parametrize("has_poll", [True, False])
def test_calls_run_at_once_without_a_thread_for_each(logged_in, monkeypatch, has_poll):
    monkeypatch.setattr("tandem._poll._HAS_POLL", has_poll)  # Windows has none.
    monkeypatch.setattr("tandem._poll._MAX_SELECT", 8)
    before = set(threading.enumerate())

    def inputs():
        yield from [20] * 19
        assert len([t for t in set(threading.enumerate()) - before if t.name == "tandem"]) <= 2
        yield 20

    with tandem.Client() as client:
        calls = [client.submit("test/meet", n) for n in inputs()]
        assert [call.result() for call in calls] == [None] * 20
        assert list(client.map("test/meet", inputs(), concurrency=20)) == [None] * 20


def test_an_upload_goes_on_while_nobody_waits(logged_in, tmp_path):
    with tandem.Client() as client:
        call = client.submit("test/note", {"path": str(tmp_path / "size"), "text": "x" * 10_000_000})
        assert written(tmp_path / "size") == "10000000"
        eventually(call.done)


def test_submit_waits_at_its_limit(connect, logged_in):
    client = connect(max_submitted=2)
    first, second = client.submit("test/meet", 2), client.submit("test/meet", 2)
    client.submit("test/echo")
    assert first.done() or second.done()
    with pytest.raises(ValueError, match="at least 1"):
        connect(max_submitted=0)


def test_a_cancel_names_the_canceller(client, tmp_path):
    call = client.submit("test/wait", str(tmp_path / "job"))
    written(tmp_path / "job.begun")
    with pytest.raises(tandem.Timeout, match="goes on"):
        call.result(timeout=0.001)
    assert not call.done()
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(call.result)
        call.cancel("wrong input")
        error = waiting.exception()
    assert (type(error), error.reason, error.canceller.split("@")[0]) == (tandem.Canceled, "wrong input", "alice")
    assert (tmp_path / "job.ended").read_text().endswith("wrong input\n")


def test_a_cancel_may_come_at_once(client, tmp_path):
    client.call("test/echo")
    call = client.submit_exec("sh", [f"exec >{tmp_path}/pids; {SLEEPER}"])
    call.cancel("too early", kill=True)
    with pytest.raises(tandem.Canceled, match="too early"):
        call.result()
    pids = tmp_path / "pids"
    assert not pids.exists() or not pids.read_text() or are_gone(pids.read_text())


def test_another_thread_cancels_a_job_that_has_no_id_yet(client, tmp_path):
    job = client.stream("test/wait", str(tmp_path / "job"))
    with ThreadPoolExecutor() as threads:
        entering = threads.submit(job.__enter__)
        written(tmp_path / "job.begun")
        job.cancel("too early")
        assert entering.exception().reason == "too early"


def test_closing_the_client_cancels_the_calls_of_all_threads(client, tmp_path):
    with ThreadPoolExecutor() as threads:
        other = threads.submit(client.submit, "test/wait", str(tmp_path / "a")).result()
    calls = {"a": other, "b": client.submit("test/wait", str(tmp_path / "b"))}
    for name in calls:
        written(tmp_path / f"{name}.begun")
    client.close()
    for name, call in calls.items():
        assert (tmp_path / f"{name}.ended").read_text().endswith("the client was closed\n")
        with pytest.raises(tandem.Canceled, match="the client was closed"):
            call.result()


def test_closing_the_client_ends_a_submit_that_waits(logged_in, tmp_path):
    async def main():
        async with tandem.AsyncClient(max_submitted=1) as client:
            await client.submit("test/wait", str(tmp_path / "job"))
            waiting = [asyncio.create_task(client.submit("test/echo")) for _ in range(3)]
            await asyncio.sleep(0)
        for task in waiting:
            with pytest.raises(tandem.Canceled, match="left the block"):
                await task
        async with client:
            assert await (await client.submit("test/echo", 1)).result() == 1

    asyncio.run(main())


def test_many_tasks_may_wait_to_submit(logged_in, monkeypatch):
    async def meet(client):
        await (await client.submit("test/meet", 4)).result()  # It returns only if all seats are used.

    async def main():
        async with tandem.AsyncClient(max_submitted=4) as client:
            await asyncio.gather(*[meet(client) for _ in range(100)])

    waits, wait = [], _io_asyncio._Event.wait
    monkeypatch.setattr(_io_asyncio._Event, "wait", lambda event: waits.append(None) or wait(event))
    asyncio.run(main())
    assert len(waits) <= 200


def test_a_map_in_a_function_of_a_map_is_canceled(logged_in, tmp_path):
    def function(path):
        if path:
            return list(client.map("test/wait", [path]))
        written(tmp_path / "job.begun")
        raise KeyError

    with tandem.Client() as client, pytest.raises(KeyError):
        list(client.map(function, [str(tmp_path / "job"), None]))
    assert (tmp_path / "job.ended").read_text().endswith("input 1 of the map has failed with KeyError\n")


def test_the_handler_of_a_signal_may_close_the_client_in_the_middle_of_a_call():
    async def work():
        await wait_for(None, 0)
        task.cancel("closed")  # The handler runs here.
        complete(task.join())
        with pytest.raises(Interrupted, match="closed"):
            await wait_for(None, math.inf)
        steps.append("canceled")

    steps, loop = [], Loop()
    loop._has_background = True
    task = loop.spawn(work())
    complete(task.join())
    assert steps == ["canceled"]


def test_ctrl_c_may_come_just_when_a_call_has_ended():
    async def work():
        await wait_for(None, 0)

    def interrupt(task):
        del loop._end
        raise KeyboardInterrupt

    loop = Loop()
    loop._has_background, loop._end = True, interrupt
    task = loop.spawn(work())
    with pytest.raises(KeyboardInterrupt):
        complete(task.join())
    complete(task.join())
    assert task.is_done


# Ctrl-C comes while the main thread waits for a socket, and mostly before the job's id has arrived.
CLIENT = """
import os, signal, sys, threading, tandem, tandem._gateway, tandem._job, tandem._poll

def select(watches, seconds, wait=tandem._poll._select):
    if threading.current_thread() is threading.main_thread() and seconds:
        if os.path.exists(path + ".begun") and not os.path.exists(path + ".interrupted"):
            open(path + ".interrupted", "w").close()
            signal.raise_signal(signal.SIGINT)
    return wait(watches, min(seconds, 0.005))

tandem._poll._HAS_POLL, tandem._poll._select = False, select
tandem._gateway.HEADERS_TIMEOUT = tandem._job.END_TIMEOUT = 120
signal.signal(signal.SIGINT, signal.default_int_handler)
client, path = tandem.Client(), sys.argv[1]
exec(sys.argv[2])
"""


@pytest.mark.parametrize(
    "wait",
    [
        "client.call('test/wait', path)",
        "client.submit('test/wait', path).result()",
        "list(client.map('test/wait', [path]))",
    ],
)
def test_ctrl_c(logged_in, tmp_path, wait):
    done = subprocess.run([sys.executable, "-c", CLIENT, tmp_path / "job", wait], capture_output=True, text=True)
    assert done.stderr.endswith("\nKeyboardInterrupt\n")
    assert (tmp_path / "job.ended").read_text().endswith("(Ctrl-C)\n")
