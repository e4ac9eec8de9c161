"""Serves a scikit-learn pipeline behind FastAPI, and presses Stop as often as its argument says.

TestLongModel runs it in a new virtual environment and an empty directory.
"""

import contextlib
import hashlib
import http.client
import os
import random
import re
import socket
import sys
import threading
import time
from collections.abc import Iterator
from multiprocessing.shared_memory import SharedMemory
from pathlib import Path
from typing import Any

import httpx
import numpy as np
import pandas as pd
import uvicorn
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse
from sklearn.compose import make_column_transformer
from sklearn.linear_model import LogisticRegression
from sklearn.model_selection import ShuffleSplit, cross_val_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler
from support import eventually, written

import tandem

app = tandem.App("churn", workers=1, start_timeout="3m", ladder={"ask": "15s"})
columns = make_column_transformer((StandardScaler(), ["age"]), (OneHotEncoder(), ["plan"]))
model = make_pipeline(columns, LogisticRegression())


def customers(count: int) -> tuple[pd.DataFrame, np.ndarray]:
    draw = np.random.default_rng(1)
    frame = pd.DataFrame({"age": draw.uniform(18, 80, count), "plan": draw.choice(["free", "paid"], count)})
    return frame, np.where(frame["age"] < 50, "leaves", "stays").astype(object)


def note(name: str) -> None:
    with open(name, "a") as file:
        print(os.getpid(), file=file)


@app.setup
def load() -> None:
    model.fit(*customers(500))
    note("loads")


@app.function
def predict(frame: pd.DataFrame) -> pd.DataFrame:
    return frame.assign(label=model.predict(frame), group=pd.cut(frame["age"], [0, 50, 100]))


@app.function
def work(kind: str, stop: int) -> None:
    """Works until it is canceled. A job that is killed does not note its end."""
    frame, labels = customers(200_000 if kind == "validate" else 2000)  # joblib shares arrays of over 1 MB.
    try:
        if kind == "stuck":
            SharedMemory(f"churn_{os.getpid()}_", create=True, size=1 << 20)
            threading.Timer(1, note, [f"begun-{stop}"]).start()
            hashlib.pbkdf2_hmac("sha256", b"a", b"b", 2_000_000_000)  # One long call in C.
        note(f"begun-{stop}")
        if kind == "validate":
            cross_val_score(model, frame, labels, cv=ShuffleSplit(1_000_000), n_jobs=2)
        while True:
            model.predict(frame)
    finally:
        note(f"ended-{stop}")


api = FastAPI()
api.add_middleware(tandem.Middleware)
api.add_exception_handler(tandem.RemoteError, lambda _, error: PlainTextResponse(str(error), 400))


@api.post("/predict")
def post_predict(rows: list[dict[str, Any]]) -> list[str]:
    return [f"{row.group} {row.label}" for row in predict.remote(pd.DataFrame(rows)).itertuples()]


@api.post("/work")
async def post_work(kind: str, stop: int) -> None:
    await work.remote.aio(kind, stop)


@contextlib.contextmanager
def site() -> Iterator[httpx.Client]:
    server = uvicorn.Server(uvicorn.Config(api, log_level="warning", timeout_keep_alive=600))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        thread = threading.Thread(target=server.run, args=[[listener]], daemon=True)
        thread.start()
        try:
            with httpx.Client(base_url=url, timeout=240, trust_env=False) as visitor:
                yield visitor
        finally:
            server.should_exit = True
            thread.join(60)


def loads() -> list[str]:
    return Path("loads").read_text().split()


def shared_memory() -> list[str]:
    """Returns what the workers have in /dev/shm. joblib puts the id of the process into its names, too."""
    return [name for name in os.listdir("/dev/shm") if re.search(f"[-_]({'|'.join(loads())})[-_]", name)]


def processes() -> list[str]:
    """Returns the other processes in this directory."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if os.path.samefile(f"/proc/{pid}/cwd", ".") and int(pid) != os.getpid():
                found.append(pid)
    return found


def press_stop(visitor: httpx.Client, kind: str, stop: int) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", visitor.base_url.port)) as tab:
        tab.request("POST", f"/work?kind={kind}&stop={stop}")
        written(Path(f"begun-{stop}"))
        if kind != "predict":
            eventually(lambda: any(not name.startswith("sem.") for name in shared_memory()))
        time.sleep(random.uniform(0, 3 if kind == "validate" else 0.05))  # The cancel meets a different line each time.


def send_good(visitor: httpx.Client) -> None:
    answer = visitor.post("/predict", json=[{"age": 20, "plan": "free"}, {"age": 75, "plan": "paid"}])
    assert answer.is_success, answer.text
    assert answer.json() == ["(0, 50] leaves", "(50, 100] stays"], answer.text


def send_bad(visitor: httpx.Client) -> None:
    rows = [{"age": 20, "plan": "gold"}, {"age": "old", "plan": "free"}, {"age": None, "plan": "free"}, {"age": 20}]
    answer = visitor.post("/predict", json=[random.choice(rows)])
    assert answer.status_code == 400, answer.text
    assert "ValueError" in answer.text, answer.text


def main(stops: int) -> None:
    random.seed(1)
    killed = 0
    with tandem.local(app), site() as visitor:
        send_bad(visitor)  # A pool blames a cancel for a type of exception that it first sees right after one.
        for stop in range(stops):
            kind = "stuck" if stop == stops - 2 else "validate" if stop % 20 == 1 else "predict"
            press_stop(visitor, kind, stop)
            for send in random.sample([send_good, send_bad] * 2, 4):
                send(visitor)
            # There is one worker, so the stopped job is over by now.
            if not Path(f"ended-{stop}").exists():
                assert kind != "predict", f"Stop {stop} killed a job that runs Python code"
                killed += 1
                eventually(lambda: not shared_memory(), lambda: f"a killed job left {shared_memory()}")
            assert len(loads()) == 1 + killed, f"after Stop {stop} ({kind}): {len(loads())} loads, {killed} killed jobs"
        assert killed, "the job in C was not killed"
        assert set(loads()) & set(processes()) == {loads()[-1]}
    eventually(lambda: not processes(), lambda: f"the processes {processes()} are left")
    assert not shared_memory(), shared_memory()
    print(f"{stops} Stops, {killed} killed jobs, {len(loads())} loads")


if __name__ == "__main__":
    main(int(sys.argv[1]))
