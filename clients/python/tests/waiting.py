"""The apps of test_waits.py. Each way to wait takes seconds, and keeps its connection for the next job."""

import asyncio
import contextlib
import functools
import os
import queue
import sqlite3
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path

import httpx
import psycopg
import psycopg2
import requests
import sqlalchemy

import tandem

with contextlib.suppress(ImportError):  # Not every environment has them.
    import asyncpg
with contextlib.suppress(ImportError):
    import duckdb

    duck = duckdb.connect()

BIN = Path(sys.executable).parent
COUNT = "with recursive c(n) as (select begun() union all select n + 1 from c where n < {}e9) select count(*) from c"
kept, canceled = {}, []


def begun() -> int:
    Path(os.environ["WAITS_BEGUN"]).touch()
    return 0


def insert(seconds):
    return f"insert into done select {seconds} from pg_sleep({seconds})"


def url(seconds):
    return f"{os.environ['WAITS_URL']}/{seconds}"


@functools.cache
def connection(driver, name=""):
    made = driver.connect("")
    made.autocommit = True
    return made


@functools.cache
def engine(driver):
    return sqlalchemy.create_engine(f"postgresql+{driver}://", pool_size=1, max_overflow=0)


def second_cursor():
    return connection(psycopg2, "second").cursor()


def with_psycopg2(seconds):
    with connection(psycopg2).cursor() as cursor:
        cursor.execute(insert(seconds))


def with_sqlalchemy(driver, seconds):
    with engine(driver).begin() as transaction:
        transaction.execute(sqlalchemy.text(insert(seconds)))


def with_sqlite3(seconds):
    lite.execute(COUNT.format(seconds)).fetchall()


def with_duckdb(seconds):
    threading.Timer(0.1 * bool(seconds), begun).start()
    duck.execute(f"select sum(hash(range)) from range({seconds * 10**10})").fetchall()


def with_threading(wait, seconds):
    threading.Timer(0.1 * bool(seconds), begun).start()
    with contextlib.suppress(queue.Empty, TimeoutError):
        wait(timeout=seconds)


async def with_async_psycopg(seconds):
    async with await psycopg.AsyncConnection.connect(autocommit=True) as made:
        await made.execute(insert(seconds))


async def with_asyncpg(seconds):
    kept["asyncpg"] = kept.get("asyncpg") or await asyncpg.connect()
    await kept["asyncpg"].execute(insert(seconds))


async def with_async_httpx(seconds):
    async with httpx.AsyncClient(timeout=None, trust_env=False) as client:
        await client.get(url(seconds))


async def on_the_loop(seconds):
    with_psycopg2(seconds)


lite = sqlite3.connect(":memory:", check_same_thread=False)
lite.create_function("begun", 0, begun)
session, client = requests.Session(), httpx.Client(timeout=None, trust_env=False)
taken = threading.Lock()
taken.acquire()

PLAIN = {
    "psycopg": lambda seconds: connection(psycopg).execute(insert(seconds)),
    "psycopg2": with_psycopg2,
    "psycopg2 without a variable": lambda seconds: connection(psycopg2).cursor().execute(insert(seconds)),
    "psycopg2 behind a call": lambda seconds: second_cursor().execute(insert(seconds)),
    "sqlalchemy with psycopg": functools.partial(with_sqlalchemy, "psycopg"),
    "sqlalchemy with psycopg2": functools.partial(with_sqlalchemy, "psycopg2"),
    "asyncio.run": lambda seconds: asyncio.run(with_async_psycopg(seconds)),
    "psql": lambda seconds: subprocess.run([BIN / "psql", "-Xqc", insert(seconds)], check=True),
    "psql in a shell": lambda seconds: subprocess.call(f"'{BIN}/psql' -Xqc '{insert(seconds)}'; true", shell=True),
    "sqlite3": with_sqlite3,
    "duckdb": with_duckdb,
    "requests": lambda seconds: session.get(url(seconds)),
    "httpx": lambda seconds: client.get(url(seconds)),
    "urllib": lambda seconds: urllib.request.urlopen(url(seconds)).close(),
    "queue": functools.partial(with_threading, queue.Queue().get),
    "event": functools.partial(with_threading, threading.Event().wait),
    "semaphore": functools.partial(with_threading, threading.Semaphore(0).acquire),
    "future": functools.partial(with_threading, Future().result),
    "lock": functools.partial(with_threading, taken.acquire),
}
ASYNC = {"psycopg": with_async_psycopg, "asyncpg": with_asyncpg, "httpx": with_async_httpx}
BEHIND_ASYNC = {
    "psycopg in a thread": lambda seconds: asyncio.to_thread(PLAIN["psycopg"], seconds),
    "psycopg2 in a thread": lambda seconds: asyncio.to_thread(connection(psycopg2).cursor().execute, insert(seconds)),
    "psycopg2 on the loop": on_the_loop,
}


def wait(way: str, seconds: int) -> list[str]:
    """Returns the ways in which this process has got Canceled since the last result."""
    try:
        PLAIN[way](seconds)
    except tandem.worker.Canceled:
        canceled.append(way)
        raise
    return [canceled.pop() for _ in list(canceled)]


alone = tandem.App("alone", workers=1, ladder={"ask": "1m"})
threads = tandem.App("threads", concurrency=4, ladder={"ask": "1m"})
hasty = tandem.App("hasty", concurrency=4, ladder={"ask": "1s"})
brief = tandem.App("brief", workers=1, ladder={"ask": "2s"})


@alone.function
def wait_alone(way: str, seconds: int) -> list[str]:
    return wait(way, seconds)


@threads.function
def wait_in_thread(way: str, seconds: int) -> list[str]:
    return wait(way, seconds)


@alone.function
def cores_in_use() -> float:
    before = time.process_time()
    time.sleep(0.2)
    return (time.process_time() - before) / 0.2


@alone.function
def stream(way: str, seconds: int) -> Iterator[str]:
    yield from wait(way, seconds)


@alone.function
async def wait_async(way: str, seconds: int) -> int:
    await ASYNC[way](seconds)
    return os.getpid()


@brief.function
async def leave_child(program: str, seconds: int) -> None:
    child = await asyncio.create_subprocess_exec(BIN / program, "-Xqc", insert(seconds))
    await child.wait()


@hasty.function
async def wait_behind_async(way: str, seconds: int) -> None:
    await BEHIND_ASYNC[way](seconds)


@threads.function
def read_on_another_loop() -> bool:
    """Reports whether the loop's thread is alive. The first call waits for a cancel, which a task there gets."""

    async def read(job):
        begun()
        list(job)

    if "loop" not in kept:
        kept["loop"] = True
        asyncio.run_coroutine_threadsafe(read(tandem.current_job()), other_loop).result()
    return asyncio.run_coroutine_threadsafe(asyncio.sleep(0, True), other_loop).result(30)


@alone.setup  # A worker without other threads retires if its job waits for a lock after a cancel.
@threads.setup
def start_other_loop() -> None:
    global other_loop
    other_loop = asyncio.new_event_loop()
    threading.Thread(target=other_loop.run_forever, daemon=True).start()


@alone.entity(ladder={"ask": "1m"})
class Session:
    def wait(self, way: str, seconds: int) -> list[str]:
        return wait(way, seconds)
