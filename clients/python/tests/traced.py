"""The app of test_traces.py."""

import asyncio
import contextlib
import functools
import json
import threading
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.pool import ThreadPool
from pathlib import Path

from opentelemetry import baggage
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

import tandem

app = tandem.App("traced", workers=1, concurrency=4, calls=["traced"], ladder={"ask": "2m"})


class Saver(SpanProcessor):
    """Saves the attributes of a span in the file that one of them names."""

    def on_end(self, span) -> None:
        if "file" in span.attributes:
            Path(span.attributes["file"]).write_text(json.dumps(dict(span.attributes)) + "\n")


provider = TracerProvider()
provider.add_span_processor(Saver())
tracer = provider.get_tracer("test")


def seen() -> dict:
    """Starts a span, and returns its parent, the span of the job, and the baggage."""
    with tracer.start_as_current_span("query") as span:
        ids = span.parent
    parent = ids and f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}"
    job, state = tandem.current_job().traceparent, ids and ids.trace_state.to_header()
    return {"parent": parent, "job": job, "state": state, "baggage": dict(baggage.get_all())}


@app.function
def plain() -> dict:
    return seen()


@app.function
async def coroutine() -> dict:
    await asyncio.sleep(0)
    return seen()


@app.function
def generator() -> Iterator[dict]:
    yield seen()
    yield seen()


@app.function
async def async_generator() -> AsyncIterator[dict]:
    yield seen()
    yield seen()


@app.function
def in_thread() -> dict:
    found = {}
    thread = threading.Thread(target=lambda: found.update(seen()))
    thread.start()
    thread.join()
    return found


executor = ThreadPoolExecutor(1)


@app.function
def in_executor() -> dict:
    return executor.submit(seen).result()


@functools.cache
def shared_pool() -> ThreadPool:
    return ThreadPool(1)


@app.function
def in_shared_thread() -> dict:
    return shared_pool().apply(seen)


@app.function
def calling() -> dict:
    with tracer.start_as_current_span("outer"):
        return plain.remote()


@app.function
def headers() -> list:
    return [tandem.current_job().traceparent, tandem.current_job().baggage]


@app.function
def calling_with(parent: bool) -> list:
    with tandem.Client(parent=parent) as client:
        return client.call("traced/headers", {})


@app.function
def queuing() -> dict:
    return plain.queue().result()


@app.entity
class Session(tandem.Entity):
    def method(self) -> dict:
        return seen()


def saved(directory: str, name: str):
    return tracer.start_as_current_span(name, attributes={"file": f"{directory}/{name}"})


@app.function
def waiting(directory: str) -> None:
    with saved(directory, "inner"):
        Path(directory, "begun").write_text("yes\n")
        while True:
            time.sleep(0.01)


@app.function
async def waiting_for_a_call(directory: str) -> None:
    with saved(directory, "before"):
        pass
    try:
        with saved(directory, "outer"):
            with contextlib.suppress(tandem.Canceled):  # The call may end before this job learns of its own cancel.
                await waiting.remote.aio(directory)
            await asyncio.Event().wait()
    finally:
        with saved(directory, "cleanup"):
            pass
