"""The Python application of the trial that lives through an ordinary week.

It says nothing about repeats, except that a charge runs at most once.
e2e/week is the same application in Go, and explains the variables, the tasks and the requests.
As a script, this file is the web server. The trial writes the module version beside it.
"""

from __future__ import annotations

import fcntl
import json
import os
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from version import HAS_FIELD, HAS_FUNCTION, START

import tandem

DIR = Path(os.environ["WEEK_DIR"])
PROCESS = os.environ["WEEK_PROCESS"]
app = tandem.App("pyshop")


@app.setup
def start() -> None:
    if START == "slow":
        time.sleep(4)
    if START == "broken":
        raise RuntimeError("this version is broken")


def record(event: str, name: str, number: int = 0) -> None:
    with (DIR / "diary").open("ab", buffering=0) as diary:
        diary.write(f"{time.time_ns() // 1_000_000} {event} {PROCESS} {name} 0 {number}\n".encode())


def work(task: dict[str, Any]) -> str:
    job, ticket = tandem.current_job(), task.get("ticket", 0)
    with (DIR / "locks" / (task.get("lock") or job.caller_id)).open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            record("overlap", job.caller_id, ticket)
        outcome = "canceled"
        try:
            record("begin", job.caller_id, ticket)
            attempt(job, task)
            outcome = "done"
        except tandem.Snooze:
            outcome = "snooze"
            raise
        except ConnectionError:
            outcome = "error"
            raise
        except Exception:
            outcome = "misread"
            raise
        finally:
            record(outcome, job.caller_id, ticket)
    return "x" * int(task.get("size", 0))


def catches(trap: dict[str, Any]) -> bool:
    if trap.get("on") != PROCESS:
        return False
    try:
        (DIR / "locks" / trap["name"]).mkdir()
    except FileExistsError:
        return False
    return True


def attempt(job: Any, task: dict[str, Any]) -> None:
    if catches(trap := task.get("trap", {})):
        record("trapped", f"{trap['name']}/{job.caller_id}")
        time.sleep(3600)
    work_ms, fails = task.get("work_ms", 0), task.get("fails", 0)
    time.sleep((work_ms if job.attempt <= 1 else min(work_ms, 200)) / 1000)
    if job.attempt <= fails:
        raise ConnectionError("the mail server is busy")
    if job.attempt <= fails + task.get("snoozes", 0):
        raise tandem.Snooze(1)
    if task.get("reads") and (got := len("".join(job.after.results))) != task["reads"]:
        raise ValueError(f"it has read {got} bytes instead of {task['reads']}")


def add(name: str, **options: Any) -> Any:
    def plain(task: dict[str, Any]) -> str:
        return work(task)

    def with_coupon(task: dict[str, Any], coupon: str = "") -> str:
        return work(task)

    function: Any = with_coupon if HAS_FIELD else plain
    function.__name__ = function.__qualname__ = name
    return app.function(**options)(function)


FUNCTIONS = {"mail": add("mail"), "charge": add("charge", at_most_once=True)}
if HAS_FUNCTION:
    FUNCTIONS["gift"] = add("gift")


@app.function(cron="@every 2s")
def tick() -> str:
    return work({"lock": "python-tick"})


def queue(asked: dict[str, Any]) -> dict[str, str]:
    order = asked["order"]
    coupon = {"coupon": order["coupon"]} if HAS_FIELD and order.get("coupon") else {}
    options = {"delay": asked["delay_ms"] / 1000, "unique": asked["unique"], "after": asked["after"]}
    options |= {"retries": asked["retries"], "lost_after": asked["lease_ms"] / 1000}  # Only marked runs have these.
    function = FUNCTIONS[asked["function"]].options(**{name: value for name, value in options.items() if value})
    return {"id": function.queue(order["task"], **coupon).id}


def status(asked: dict[str, Any]) -> dict[str, str]:
    run = CLIENT.get_run(asked["id"])
    return {"id": run.id, "state": run.state, "canceller": run.canceller, "reason": run.reason}


def stop(asked: dict[str, Any]) -> dict[str, str]:
    CLIENT.with_options(on_behalf_of=asked["user"]).cancel(asked["id"], "pressed Stop")
    return {"id": asked["id"]}


def status_of(error: Exception) -> int:
    if isinstance(error, (tandem.Unavailable, tandem.ConnectionLost, tandem.Timeout, KeyError)):
        return 503  # An outage or the version explains it.
    return 404 if isinstance(error, tandem.NotFound) else 500


class Site(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        answer: dict[str, Any]
        try:
            code, answer = 200, {"/queue": queue, "/status": status, "/stop": stop}[self.path](asked)
        except Exception as error:
            code, answer = status_of(error), {"error": repr(error)}
            if isinstance(error, tandem.Error) and error.may_exist:
                answer |= {"may_exist": True, "id": error.id}
        self.send_response(code)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, format: str, *args: Any) -> None:
        """Keeps the requests out of the log."""


if __name__ == "__main__":
    CLIENT = tandem.Client()
    host, port = os.environ["WEEK_ADDR"].split(":")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    ThreadingHTTPServer.request_queue_size = 64
    server = ThreadingHTTPServer((host, int(port)), Site)
    print("service ready", flush=True)
    server.serve_forever()
