"""Which work outlasts a request under the middleware. These tests need no cluster."""

import asyncio
import contextlib
import contextvars
import subprocess
import sys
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
    ("setting", "end", "canceled"),
    [
        (False, 202, []),
        (False, 403, ["direct"]),
        (False, "raise", ["direct"]),
        (False, "leave", ["direct"]),
        (True, 202, []),
        (True, 403, ["direct"]),
        (True, "raise", ["direct"]),
        (True, "leave", ["direct", "pool", "nested"]),
    ],
)
def test_work_in_an_executor_ends_only_with_the_setting_and_if_the_visitor_leaves(setting, end, canceled):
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

    with_setting = tandem.Middleware(app, cancel_waits_and_executors=True)  # It must not affect the other one.
    middleware = with_setting if setting else tandem.Middleware(app)
    with contextlib.suppress(LookupError):
        asyncio.run(middleware({"type": "http"}, disconnect, discard))
    assert [name for name, job in jobs.items() if job.reason] == canceled


def test_the_standard_library_stays_as_it_is_without_the_setting():
    code = """if True:
        from concurrent.futures import ThreadPoolExecutor
        submit = ThreadPoolExecutor.submit
        import tandem
        tandem.Middleware(None)
        assert ThreadPoolExecutor.submit is submit"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_the_setting_takes_no_text():
    with pytest.raises(TypeError, match="must be True or False, not 'false'"):
        tandem.Middleware(None, cancel_waits_and_executors="false")
