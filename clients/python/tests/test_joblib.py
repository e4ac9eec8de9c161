"""A cancel inside joblib keeps the worker, and leaves nothing in it."""

import importlib
import sys

import pytest
from support import written

import tandem

SOURCE = """import joblib, os, threading, time, tandem
app = tandem.App("parallel", workers=1, start_timeout="3m", ladder={"ask": "1m"})

@app.function
def fit(note: str) -> None:
    def task(data):
        with open(note, "a") as file:
            print("begun", file=file)
        time.sleep(1000)
    joblib.Parallel(2)(joblib.delayed(task)(bytes(1 << 20)) for _ in range(8))  # No task fits into a pipe.

@app.function
def state() -> list[int]:
    return [os.getpid(), sum(thread.name == "QueueFeederThread" for thread in threading.enumerate())]
"""


def test_a_cancel_ends_the_thread_that_sends_tasks(command, tmp_path, monkeypatch):
    pytest.importorskip("joblib", reason="needs scikit-learn; see .ci/python")
    (tmp_path / "fits.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    fits = importlib.import_module("fits")
    try:
        with tandem.local(fits.app):
            before = fits.state.remote()
            run = fits.fit.start(str(tmp_path / "begun"))
            written(tmp_path / "begun")
            run.cancel()
            assert fits.state.remote() == before
    finally:
        del sys.modules["fits"]
