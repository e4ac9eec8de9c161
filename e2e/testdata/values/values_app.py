"""Python's part in TestValues: an app, and as a program two senders. It must also work with earlier releases."""

import dataclasses
import json
import os
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Optional
from uuid import UUID

from pydantic import Base64Bytes, BaseModel, Json

import tandem

app = tandem.App("python-app", workers=1, concurrency=16, start_timeout="3m")
ROWS = json.loads(Path(__file__).with_name("rows.json").read_text())
UTC = timezone.utc
NO_WAIT: dict[str, Any] = {} if "VALUES_EARLIER" in os.environ else {"deploy_wait": 0}  # See noWait in main.go.


@dataclasses.dataclass
class Page:
    title: str
    words: list[int]
    seen: datetime


@dataclasses.dataclass
class Image:
    png: bytes


@dataclasses.dataclass
class Job:
    limit: timedelta


@dataclasses.dataclass
class Basket:
    ids: list[int]
    counts: dict[str, int]


class Encoded(BaseModel):
    png: Base64Bytes


class Parsed(BaseModel):
    ids: Json[list[int]]


class Color(Enum):
    RED = "red"


def describe(value: Any) -> str:
    """Returns a text that differs for values of different types."""
    if dataclasses.is_dataclass(value):
        return type(value).__name__ + describe(vars(value))
    if isinstance(value, dict):
        items = sorted(f"{describe(key)}: {describe(item)}" for key, item in value.items())
    elif isinstance(value, (set, frozenset)):
        items = sorted(map(describe, value))
    elif isinstance(value, (list, tuple)):
        items = list(map(describe, value))
    else:
        items = [value.isoformat() if isinstance(value, datetime) else repr(value)]
    return f"{type(value).__name__}({', '.join(items)})"


FUNCTIONS = """
@app.function
def take_{id}(value: {type}) -> str:
    return describe(value)

@app.function
def give_{id}() -> {type}:
    return {source}

@app.function
def step_{id}() -> str:
    return describe(tandem.current_job().after.result)
"""
for id, row in ROWS.items():
    exec(FUNCTIONS.format(id=id, type=row["python"]["type"], source=row["python"]["source"] or None))


def after_of(order: dict[str, str]) -> dict[str, Any]:
    return {"after": order["after"]} if order["after"] else {}


def by_function(verb: str, endpoint: str, args: list[Any], order: dict[str, str]) -> Any:
    function = globals()[endpoint]
    if verb == "call":
        return function.remote(*args)
    if verb == "schedule":
        return function.options(**NO_WAIT).schedule(order["name"], "0 0 29 2 *", *args).name
    if verb == "queue":
        return function.options(**after_of(order), **NO_WAIT).queue(*args).id
    return function.attach(order["id"]).result()


def by_client(verb: str, endpoint: str, args: list[Any], order: dict[str, str]) -> Any:
    target = f"{order['actor']}/{endpoint}"
    arg = {} if not args else args[0] if ROWS[order["row"]]["whole"] else {"value": args[0]}
    if verb == "call":
        return client.call(target, arg)
    if verb == "schedule":
        return client.add_schedule(order["name"], target, arg, cron="0 0 29 2 *", **NO_WAIT).name
    if verb == "queue":
        return client.start(target, arg, queue=True, **after_of(order), **NO_WAIT).id
    run = client.wait(order["id"])
    if run.state != "ok":
        raise RuntimeError(f"{run.state}: {run.reason}")
    return run.result


def obey(order: dict[str, str]) -> str:
    """Carries out an order, which values_test.go explains."""
    verb, kind = order["verb"], order["endpoint"]
    if verb == "describe":
        return describe(eval(order["source"]))
    if verb == "tick":
        return client.run_schedule(order["name"]).last_run
    args = [eval(ROWS[order["row"]]["python"]["source"])] if kind == "take" else []
    send = by_function if order["sender"] == "python-function" and order["actor"] == app.name else by_client
    got = send(verb, f"{kind}_{order['row']}", args, order)
    return describe(got) if kind == "give" and verb in ("call", "wait") else got


class Orders(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        try:
            status, text = 200, obey(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        except Exception as error:
            status, text = 422, f"{type(error).__name__}: {error}"
        self.send_response(status)
        self.end_headers()
        self.wfile.write(str(text).encode())

    def log_message(self, *args: Any) -> None:
        pass


if __name__ == "__main__":
    client = tandem.Client()
    ThreadingHTTPServer.request_queue_size = 128
    server = ThreadingHTTPServer(("127.0.0.1", 0), Orders)
    print(f"takes orders at 127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
