"""The app of test_logs.py."""

import logging
from collections.abc import Iterator

import tandem

app = tandem.App("printing", workers=1, concurrency=2)


@app.function
async def train() -> int:
    print("époque", 1)
    logging.warning("careful")
    return 7


@app.function
def count() -> Iterator[int]:
    yield 1
    print("between")
    yield 2
