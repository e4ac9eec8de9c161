"""Every way in which a client leaves ends the remote work, and says why."""

import asyncio
import signal
import subprocess
import sys

import anyio
import pytest
from support import SLEEPER, are_gone, eventually, written

import tandem


def test_leaving_the_block(client, cluster):
    with client.spawn("sh", [SLEEPER]) as job:
        pids = next(job).data
    assert are_gone(pids)
    cluster.explains(job.id, "alice", "the client left the block")


def test_an_exception(client, tmp_path):
    def fail():
        with client.stream("test/hold", str(tmp_path / "job")):
            written(tmp_path / "job.begun")
            raise ValueError("no\nluck")

    with pytest.raises(ValueError, match="luck"):
        fail()
    assert written(tmp_path / "job.ended").endswith("the client failed with ValueError: no luck")


def test_a_loop_without_a_block(logged_in, tmp_path):
    with tandem.Client() as client:
        for _ in client.stream("test/hold", str(tmp_path / "job")):
            written(tmp_path / "job.begun")
            break
    assert written(tmp_path / "job.ended").endswith("the client stopped reading")


def test_a_cancel_names_the_canceller(client, connect):
    with client.spawn("sh", [SLEEPER]) as job:
        pids = next(job).data
        connect(on_behalf_of="bob").cancel(job.id, "a & b, é?", kill=True)
        assert are_gone(pids)
        with pytest.raises(tandem.Canceled) as caught:
            job.result()
    error = caught.value
    assert (error.canceller.split("@")[0], error.reason, error.id) == ("alice/bob", "a & b, é?", job.id)


def test_a_timeout(client, tmp_path):
    pids, timeout = tmp_path / "pids", 0.1
    while not (pids.exists() and pids.read_text()):  # On a busy machine, the time may be up before the program runs.
        with pytest.raises(tandem.Timeout):
            client.exec("sh", [f"exec >{pids}; {SLEEPER}"], timeout=timeout)
        timeout *= 2
    assert are_gone(pids.read_text())


def test_input_that_fails_is_not_taken_for_complete(client, tmp_path):
    def pieces():
        yield b"a part"
        raise OSError("the disk is gone")

    with pytest.raises(OSError, match="the disk is gone"):
        client.exec("sh", [f"cat && touch {tmp_path}/complete"], input=pieces())
    assert not (tmp_path / "complete").exists()


def test_canceling_a_task(cluster, logged_in):
    async def main():
        started = asyncio.get_running_loop().create_future()

        async def work():
            async with client.spawn("sh", [SLEEPER]) as job:
                async for output in job:
                    started.set_result((job.id, output.data))

        async with tandem.AsyncClient() as client:
            task = asyncio.create_task(work())
            id, pids = await started
            task.cancel("the user pressed Stop")
            await asyncio.wait([task])
            assert task.cancelled()
            assert are_gone(pids)
            return id

    cluster.explains(asyncio.run(main()), "alice", "the user pressed Stop")


def test_canceling_a_scope_of_anyio(logged_in, tmp_path):
    async def main():
        async with tandem.AsyncClient() as client, anyio.create_task_group() as group:
            group.start_soon(client.call, "test/wait", str(tmp_path / "job"))
            await asyncio.to_thread(written, tmp_path / "job.begun")
            group.cancel_scope.cancel()

    asyncio.run(main())
    assert written(tmp_path / "job.ended").endswith("the client's task was canceled")


def test_a_read_that_times_out_loses_nothing(logged_in):
    async def main():
        async with tandem.AsyncClient() as client, client.stream("test/mirror") as job:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(job.__anext__(), 0.01)
            await job.send("hello")
            assert await job.__anext__() == "hello"

    asyncio.run(main())


def test_leaving_a_map(client, tmp_path):
    paths = [str(tmp_path / name) for name in "ab"]

    with client.map("test/wait", [*paths, None], ordered=False, return_exceptions=True) as results:
        assert isinstance(next(results), tandem.RemoteError)  # None is no path.
        for name in "ab":
            written(tmp_path / f"{name}.begun")
    for name in "ab":
        assert (tmp_path / f"{name}.ended").read_text().endswith("the client left the block\n")


CLIENT = f"""
import signal, tandem
signal.signal(signal.SIGINT, signal.default_int_handler)
with tandem.Client().spawn("sh", [{SLEEPER!r}]) as job:
    print(job.id, next(job).data.decode(), end="", flush=True)
    job.result()
"""


@pytest.mark.parametrize(("stop", "reason"), [(signal.SIGINT, "(Ctrl-C)"), (signal.SIGKILL, "client disconnected")])
def test_a_signal_to_the_client(cluster, logged_in, stop, reason):
    with subprocess.Popen([sys.executable, "-c", CLIENT], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        id, pids = process.stdout.readline().decode().split(maxsplit=1)
        process.send_signal(stop)
    eventually(lambda: are_gone(pids))
    cluster.explains(id, "alice", reason)
