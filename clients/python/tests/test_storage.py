"""Nodes without room for the files of a job. A small server stands in for the gateway and its pools."""

import contextlib
import http.server
import io
import json
import os
import threading
from pathlib import Path
from urllib.parse import unquote

import pytest

import tandem


@pytest.fixture
def placing():
    """Starts a gateway that gives a job to the first pool that it does not avoid. Each pool has a list of failures."""
    with contextlib.ExitStack() as stack:

        def start(pools):
            attempts, has_input = [], threading.Semaphore(0)

            class Handler(http.server.BaseHTTPRequestHandler):
                def do_POST(self):
                    body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                    avoided = [unquote(pool) for pool in self.headers.get("X-Tandem-Avoid", "").split(",")]
                    if "/messages" in self.path:
                        attempts[-1][1].extend(body)
                        self.answer(200, "application/json", {})
                        if "end=true" in self.path:
                            has_input.release()
                    elif pool := next((pool for pool in pools if pool not in avoided), None):
                        attempts.append((pool, bytearray()))
                        self.answer(200, "application/x-ndjson", {"type": "started", "context": "abcdef"})
                        has_input.acquire(timeout=60)
                        end = {"exit": {"status": 0}}
                        if pools[pool]:
                            problem = {"status": 503, "code": "no-storage", "begun": False, "source": pool}
                            end = {"problem": {**problem, "error_type": pools[pool].pop(0)}}
                        self.wfile.write(json.dumps({"type": "end", **end}).encode() + b"\n")
                    else:
                        self.answer(422, "application/problem+json", {"status": 422, "code": "avoided"})

                def answer(self, status, type, value):
                    self.send_response(status)
                    self.send_header("Content-Type", type)
                    self.end_headers()
                    self.wfile.write(json.dumps(value).encode() + b"\n")

                def log_message(self, *args):
                    pass

            server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
            threading.Thread(target=server.serve_forever, args=[0.005]).start()
            stack.callback(server.shutdown)
            return f"127.0.0.1:{server.server_port}", attempts

        yield start


@pytest.mark.parametrize("input", [b"the end", Path("input")])
def test_the_job_goes_to_the_other_pools_and_back_to_one_that_was_in_use(connect, placing, input):
    Path("input").write_text("the end")
    Path("file").write_text("content")
    url, attempts = placing({"p,é@1": ["no_storage"], "p@2": ["storage_in_use"]})
    assert connect(url).exec("p", send=iter(["file"]), input=input).status == 0
    assert [pool for pool, _ in attempts] == ["p,é@1", "p@2", "p@2"]
    assert b"content" in attempts[2][1]
    assert attempts[2][1].endswith(b"the end")


@pytest.mark.parametrize(
    ("input", "retry", "count"),
    [(None, 600, 2), (None, 0, 1), (io.BytesIO(), 600, 1), (iter(()), 600, 1), (Path(os.devnull), 600, 1)],
)
def test_it_fails_if_no_pool_or_time_is_left_or_its_input_is_used_up(connect, placing, input, retry, count):
    url, attempts = placing({"p@1": ["no_storage"], "p@2": ["no_storage"]})
    with pytest.raises(tandem.Unavailable) as caught:
        connect(url, retry=retry).exec("p", send={"a": b""}, input=input)
    assert (caught.value.code, caught.value.source, len(attempts)) == ("no-storage", f"p@{count}", count)
