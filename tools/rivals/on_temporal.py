"""Temporal: the development server, in memory, and two workers in Go (temporal/main.go).

The client uses the server's HTTP API. Jobs are standalone activities, which cost less than a workflow around each.
"""

import base64
import http.client
import json
import uuid
from typing import Any

import system

BINARY, JSON = (base64.b64encode(kind).decode() for kind in (b"binary/plain", b"json/plain"))

idle: list[http.client.HTTPConnection] = []


def send(method: str, path: str, body: Any = None) -> tuple[int, bytes]:
    connection = idle.pop() if idle else http.client.HTTPConnection("127.0.0.1", 7243)
    connection.request(method, f"/api/v1/namespaces/default{path}?noPayloadShorthand", body and json.dumps(body))
    answer = connection.getresponse()
    data = answer.read()
    idle.append(connection)
    return answer.status, data


def ask(method: str, path: str, body: Any = None) -> Any:
    status, data = send(method, path, body)
    if status != 200:
        raise RuntimeError(f"{status} {data[:400]!r}")
    return json.loads(data)


class System(system.Base):
    def start(self) -> None:
        self.spawn(
            "env TEMPORAL_VERSION_CHECK_DISABLED=1 temporal server start-dev --ip 127.0.0.1 --http-port 7243"
            " --headless --log-level error --dynamic-config-value frontend.enableServerVersionCheck=false",
            7243,
        )
        system.until(lambda: send("GET", "")[0] == 200)
        for _ in range(2):
            self.spawn("temporal-worker")

    def submit(self, function: str, arg: Any) -> str:
        path, is_raw = f"/activities/{uuid.uuid4()}", isinstance(arg, bytes)
        data = base64.b64encode(arg if is_raw else json.dumps(arg).encode()).decode()
        activity = {
            "activityType": {"name": "echo_bytes" if is_raw else function},
            "taskQueue": {"name": "jobs"},
            "input": {"payloads": [{"metadata": {"encoding": BINARY if is_raw else JSON}, "data": data}]},
            "requestId": str(uuid.uuid4()),
            "startToCloseTimeout": "60s",
            "heartbeatTimeout": "10s",
            "retryPolicy": {"maximumAttempts": 1},
        }
        ask("POST", path, activity)
        return path

    def result(self, job: str) -> Any:
        while not (outcome := ask("GET", f"{job}/outcome").get("outcome")):
            pass
        payload = outcome["result"]["payloads"][0]
        data = base64.b64decode(payload["data"])
        return data if payload["metadata"]["encoding"] == BINARY else json.loads(data)

    def cancel(self, job: str) -> None:
        ask("POST", f"{job}/cancel", {"requestId": str(uuid.uuid4())})
