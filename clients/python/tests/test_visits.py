"""Which work outlasts a request under the middleware. These tests need no cluster."""

import asyncio
import contextlib
import contextvars
from concurrent.futures import ThreadPoolExecutor

import pytest

import tandem
from tandem import _scope


class Job:
    """Joins the current scope as a call does, and records its cancel."""

    _has_ended, _io, reason = False, None, ""

    def __init__(self):
        if scope := _scope.current.get():
            scope.add(self)

    async def cancel(self, reason):
        self.reason = reason


@pytest.mark.parametrize(
    ("end", "canceled"), [(202, []), (403, ["direct"]), ("raise", ["direct"]), ("leave", ["direct", "pool", "nested"])]
)
def test_work_in_an_executor_ends_only_if_the_visitor_leaves(end, canceled):
    jobs = {}

    async def app(scope, receive, send):
        with ThreadPoolExecutor(2) as pool:
            jobs["direct"] = Job()
            jobs["pool"] = pool.submit(Job).result()
            jobs["nested"] = pool.submit(pool.submit, Job).result().result()
            jobs["detached"] = pool.submit(contextvars.Context().run, Job).result()
        if end == "raise":
            raise LookupError
        if end != "leave":
            await send({"type": "http.response.start", "status": end})
            await send({"type": "http.response.body"})
        await receive()

    async def disconnect():
        return {"type": "http.disconnect"}

    async def discard(message):
        pass

    with contextlib.suppress(LookupError):
        asyncio.run(tandem.Middleware(app)({"type": "http"}, disconnect, discard))
    assert [name for name, job in jobs.items() if job.reason] == canceled
