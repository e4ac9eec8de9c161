"""Code around each job."""

import asyncio
import contextlib
import inspect
from types import SimpleNamespace

import pytest

import tandem
from tandem import _serve


def run(app, message=None, **fields):
    """Runs the only function of app as a worker does."""
    (endpoint,) = app._endpoints.values()
    job = SimpleNamespace(_may_move=False, _format="plain", _is_run=False, send=lambda _: asyncio.sleep(0))
    vars(job).update(fields)
    result = endpoint.handler(job, message)
    return asyncio.run(result) if inspect.iscoroutine(result) else list(result or ())


@pytest.mark.parametrize("kind", range(4))
@pytest.mark.parametrize("error", [KeyError, tandem.worker.Canceled])
def test_each_hook_sees_the_exception_and_none_swallows_it(kind, error):
    app, seen = tandem.App("hooked"), []

    @app.around
    def outer():
        seen.append("outer")
        try:
            yield
        except error:
            seen.append("failed")

    app.around(lambda: seen.append("inner") or contextlib.suppress(error))

    def plain():
        seen.append("job")
        raise error

    async def coroutine():
        plain()

    def stream():
        yield 1
        plain()

    async def async_stream():
        yield 1
        plain()

    app.function([plain, coroutine, stream, async_stream][kind])
    with pytest.raises(error):
        run(app)
    assert seen == ["outer", "inner", "job", "failed"]


def test_an_async_hook_covers_the_arguments_and_needs_async_functions():
    app = tandem.App("hooked")

    @app.around
    async def translate():
        try:
            yield
        except tandem.worker.BadRequest as error:
            raise tandem.Retry(1) from error

    @app.function
    async def coroutine(n: int): ...

    with pytest.raises(tandem.worker.Retry):
        run(app, {"n": "one"})

    @app.function
    def plain(): ...

    with pytest.raises(TypeError, match="translate is async"):
        _serve.settings([app])
    with pytest.raises(TypeError, match="yields once"):
        app.around(contextlib.nullcontext())


@pytest.mark.parametrize(("message", "want"), [({"m": 1}, []), ({"n": "one"}, ["hook"]), ({"n": 1}, ["hook", "job"])])
def test_only_a_function_that_has_not_begun_is_a_mismatch(message, want):
    app, seen = tandem.App("hooked"), []
    app.around(lambda: seen.append("hook") or contextlib.nullcontext())

    @app.function
    def refuse(n: int):
        seen.append("job")
        raise tandem.BadRequest("no")

    with pytest.raises(tandem.worker.BadRequest) as raised:
        run(app, message, _may_move=True)
    assert (seen, hasattr(raised.value, "_tandem_mismatch")) == (want, "job" not in want)
    seen.clear()
    with pytest.raises(tandem.worker.BadRequest):
        run(app, message)
    assert "hook" in seen  # It sees each error that is final.
