"""Reads the node's frames, and hands each to its job."""

from __future__ import annotations

import re
from typing import Any

from .cancels import _cancel_all, _unclean
from .errors import BadRequest
from .frames import _Arrival, _frame, _from_json, _Input, _receive_base64, _receive_bytes
from .job import Job, _jobs, _to_follow
from .processes import _reap_children
from .running import _begin_job
from .state import _worker


def _read_frames() -> None:
    """Runs the thread for frames. When the input ends, it cancels all jobs and ends the main thread's loop."""
    try:
        while True:
            if _worker.epoll:
                _worker.epoll.poll(-1, 1)
            with _worker.reading:
                _receive_next()
    except EOFError:
        pass
    finally:
        _cancel_all("the node is gone")
        _worker.post(None)


def _receive_next() -> None:
    """Waits for frames, and handles those that have arrived. The lock reading is held."""
    pipe = _worker.input
    pipe.fill()
    while pipe.at < len(pipe.data):
        _receive_frame(pipe.read(int.from_bytes(pipe.read(4), "big")), pipe)


def _receive_frame(body: bytes, pipe: _Input) -> None:
    """Reads a frame's raw bytes from pipe. Then it answers a ping, begins a job, or hands the frame to its job."""
    try:
        frame, _ = _from_json(body.decode())
    except (ValueError, RecursionError) as error:  # The value has too many digits or levels, for example.
        if not (start := re.match(rb'{"frame":"(call|message)","id":(\d+)', body)):
            raise
        bad = BadRequest(f"Python cannot decode the value: {error}")
        frame = {"frame": start[1].decode(), "id": int(start[2]), "arg": bad, "value": bad}
    kind = frame["frame"]
    if _worker.reap_since is not None and kind in ("call", "ping"):  # The node has seen the job's processes end.
        _reap_children(_worker.reap_since)
        _worker.reap_since = None
    if kind == "part":
        _receive_part(frame, pipe)
        return
    job = Job(frame) if kind == "call" else _jobs.get(frame.get("id", 0))
    if job and kind == "call":
        job._binary = _worker.binary or frame.get("endpoint") in _worker.take_bytes
    size = frame.get("bytes", 0)
    if "bytes" in frame:
        member = "arg" if kind == "call" else "value"
        receive = None if "plain" in frame else _worker.receive_bytes
        is_binary = job and job._binary
        frame[member] = pipe.read(size, receive) if is_binary else _Arrival(_receive_base64(size)).add(pipe, size)
    elif "arg_size" in frame:
        frame["arg"] = _worker.arrivals.pop(frame["id"]).value
    if kind == "ping" and _jobs and _worker.concurrency == 1:
        _worker.write(_frame('"pong"'))  # The job may have the main thread.
    elif kind == "ping":  # The answer proves that the main thread could start a job.
        _worker.post(lambda: _worker.write(_frame('"pong"')))
    elif job and kind == "call":
        _begin_job(job, frame)
    elif job:
        job._receive(frame, len(body) + size)
    if kind == "cancel" and (job := _unclean.pop(frame.get("id", 0), None)):
        _to_follow.put(job)


def _receive_part(part: dict[str, Any], pipe: _Input) -> None:
    """Reads a part of a large argument. The call that takes the argument follows the last part."""
    if "end" in part:  # The argument has broken off.
        _worker.arrivals.pop(part["id"], None)
        return
    if part["id"] not in _worker.arrivals:
        receive: Any = _receive_base64
        if _worker.binary or part["endpoint"] in _worker.take_bytes:
            receive = _receive_bytes if "plain" in part else _worker.receive_bytes or _receive_bytes
        _worker.arrivals[part["id"]] = _Arrival(receive(part["arg_size"]))
    _worker.arrivals[part["id"]].add(pipe, part["bytes"])
