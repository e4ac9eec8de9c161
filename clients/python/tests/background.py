"""The app of test_background.py."""

import contextvars
import dataclasses
import time
from pathlib import Path
from typing import Optional

import shop

import tandem

app = tandem.App("background", workers=1, calls=[shop.app], ladder={"ask": "2m"})
hooked = contextvars.ContextVar("hooked", default=0)


@app.around
def note_attempt():
    hooked.set(tandem.current_job().attempt)
    yield


@app.error
class Declared(Exception):
    pass


@app.function(retries=2, retry_delay="1ms", timeout="10m")
def flaky(failures: int, how: str = "") -> int:
    job = tandem.current_job()
    job.progress(job.attempt, job.retries + 1, "é")
    errors = {"final": tandem.NoRetry("no"), "later": tandem.Retry("1h"), "declared": Declared()}
    if job.attempt <= failures:
        raise errors.get(how, KeyError(f"attempt {job.attempt}"))
    return hooked.get()


@app.function(retries=2, retry_delay="1ms")
def miscount() -> None:
    return 1


@app.function
def doze(times: int) -> int:
    if hooked.get() <= times:
        raise tandem.Snooze(0)
    return hooked.get()


@app.function(timeout="50ms")
def slow(seconds: float) -> float:
    time.sleep(seconds)
    return seconds


@app.function(cron="0 3 29 2 *", timezone="Europe/Berlin")
def rarely(word: str = "tick") -> str:
    return word


@app.function
def remind(name: Path, data: bytes = b"") -> str:
    job = tandem.current_job()
    return f"{job.function} {job.tick} {name.stem} {data!r}"


@app.function
def learn() -> tuple[str, str]:
    after = tandem.current_job().after
    return after.state, after.reason


@app.function
def span(n: int) -> tuple[Path, bytes]:
    return Path(str(n)), bytes(n)


@dataclasses.dataclass(frozen=True)
class Stop:
    number: int


@app.function
def tour(files: dict[str, bytes], numbers: Optional[set[int]] = None, stops: Optional[set[Stop]] = None) -> list[str]:
    return list(files)


@app.function
def spread(n: int) -> list[str]:
    return [span.queue(i).id for i in range(n)]


@app.function
def gather(by_id: bool = False) -> list[str]:
    after = tandem.current_job().after
    if after.error:
        return [type(after.error).__name__]
    results = [span.attach(id).result() for id in after.result] if by_id else after.results
    return [f"{path.stem}:{len(data)}" for path, data in results]


@app.function
def fan_in() -> list[str]:
    return gather.options(after=[span.queue(2), span.queue(1)]).queue().result()


@app.function
def split(file: Path) -> list[str]:
    return [shop.wait.queue(file).id, flaky.options(delay="1h").queue(0).id]


@app.function
def delegate(file: Path) -> None:
    poll.options(priority=5).remote(file)


@app.function
def poll(file: Path) -> None:
    try:
        file.with_suffix(".begun").write_text("begun\n")
        time.sleep(600)
    finally:
        try:
            file.write_text(flaky.options(delay="1h").queue(0).id + "\n")
        except tandem.Error as error:
            file.write_text(f"refused: {error}\n")
