"""A thread sleeps until its time is up or it is canceled. At any of its lines, a finalizer may wait, too."""

import contextlib
import sys

from tandem._io import Interrupted
from tandem._io_blocking import BlockingIO, _Thread, complete


def test_a_thread_may_sleep_at_each_line_of_its_own_sleep() -> None:
    io, ended = BlockingIO(), []

    def finalize(*_: object) -> object:
        complete(io.sleep(0))
        return finalize

    async def work() -> None:
        sys.settrace(finalize)
        complete(io.sleep(0.01))
        sys.settrace(None)
        ended.append(True)

    complete(io.spawn(work()).join(60))
    assert ended


def test_a_first_sleep_ends_although_its_time_is_up_before_it_waits() -> None:
    for _ in range(20_000):  # Only a rare delay of a microsecond shows it.
        thread = _Thread(None)
        thread.sleep(1e-6)
        thread.check()


def test_each_cancel_ends_a_sleep() -> None:
    io, ended = BlockingIO(), []

    async def work() -> None:
        with contextlib.suppress(Interrupted):
            await io.sleep(3600)
        ended.append(True)

    task = io.spawn(work())
    task.cancel("first")
    task.cancel("second")
    complete(task.join(60))
    assert ended
