"""The garbage collector may run a finalizer that waits, at any line of a thread."""

import sys

from tandem._io_blocking import BlockingIO, complete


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
