"""The Executor of concurrent.futures."""

import asyncio
import concurrent.futures
import functools

import pytest
import shop
from support import written

import tandem

pytestmark = pytest.mark.usefixtures("shop_cluster")


def test_it_is_a_standard_executor():
    async def from_asyncio():
        return await asyncio.get_running_loop().run_in_executor(executor, functools.partial(shop.triple, n=2))

    with tandem.Executor(2) as executor:
        assert list(executor.map(shop.double, range(5))) == [0, 2, 4, 6, 8]
        assert isinstance(executor.submit(shop.double, -1).exception(), shop.OutOfStock)
        assert asyncio.run(from_asyncio()) == 6
        for other in print, shop.items, functools.wraps(shop.double)(lambda n: n):
            with pytest.raises(TypeError, match="sends no code"):
                executor.submit(other, 1)
        last = executor.submit(shop.double.options(priority=1), 4)
    assert (last.cancel(), last.result(0)) == (False, 8)
    with pytest.raises(RuntimeError, match="shutdown"):
        executor.submit(shop.double, 1)


def test_a_cancel_stops_running_work(tmp_path):
    with tandem.Executor() as executor:
        future = executor.submit(shop.wait, tmp_path / "job")
        written(tmp_path / "job.begun")
        assert future.cancel()
        assert concurrent.futures.wait([future]).done == {future}
        assert "the future was canceled" in (tmp_path / "job").read_text()
        assert future.cancelled()


def test_an_exception_in_the_block_cancels_all_calls(tmp_path):
    executor = tandem.Executor(1)
    futures = [executor.submit(shop.wait, tmp_path / name) for name in ("first", "second")]
    written(tmp_path / "first.begun")
    with pytest.raises(KeyError), executor:
        raise KeyError("oops")
    assert all(future.cancelled() for future in futures)
    assert "oops" in (tmp_path / "first").read_text()
    assert not (tmp_path / "second.begun").exists()
