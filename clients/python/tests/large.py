"""An app that tells how much memory its worker needs."""

import tracemalloc
from collections.abc import Iterator
from typing import Any

import tandem

app = tandem.App("large", workers=1)


@app.function
def echo(value: Any) -> Any:
    return value


@app.function
def echo_bytes(value: bytes) -> bytes:
    return value


@app.function
def once(value: bytes) -> Iterator[bytes]:
    yield value


@app.function
def peak() -> int:
    """Returns the most bytes that were allocated at once since the last call."""
    most = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    tracemalloc.start()
    return most
