"""Compares the parser of answers with h11, on generated answers that are valid or damaged, and cut at random offsets.

TANDEM_TEST_SEED chooses other answers, and TANDEM_TEST_LONG=N makes N times as many.
"""

import os
import random
import re
from typing import NamedTuple

import pytest

from tandem._http import ProtocolError, Response

h11 = pytest.importorskip("h11")

SEED = int(os.environ.get("TANDEM_TEST_SEED", 1))
ANSWERS = 1000 * int(os.environ.get("TANDEM_TEST_LONG") or 1)

FRAGMENTS = [b"\r\n", b"\n", b"\r", b"\r\n\r\n", b"0\r\n\r\n", b"HTTP/1.1 200 OK\r\n", b"Content-Length: 3\r\n"]
FRAGMENTS += [bytes([byte]) for byte in b"\0\t :;,-+019afx\xb2\x85\xff"]

OTHER_VERSION = re.compile(rb"HTTP/[02-9]\.")  # h11 takes any, and our parser only 1.


class Parsed(NamedTuple):
    status: int
    type: str
    id: str
    body: bytes
    keeps_alive: bool


def noise(rng, most):
    return b"".join(rng.choice([rng.choice(FRAGMENTS), rng.randbytes(4)]) for _ in range(rng.randint(0, most)))


def head(rng, status, headers):
    end = rng.choice([b"\r\n"] * 4 + [b"\n"])
    lines = [b"HTTP/1.%d %d%b" % (rng.random() > 0.1, status, rng.choice([b" OK", b" ", b"", b" Not Found"]))]
    for name, value in rng.sample(headers, len(headers)):
        name = rng.choice([name, name, name.lower(), name.upper()])
        lines.append(name + b":" + rng.choice([b" ", b" ", b"", b"\t "]) + value + rng.choice([b"", b"", b" "]))
    return end.join([*lines, b"", b""])


def valid_answer(rng):
    optional = [
        (b"Content-Type", rng.choice([b"application/json", b"Text/HTML; charset=utf-8"])),
        (b"X-Tandem-Context", b"%x" % rng.getrandbits(32)),
        (b"Connection", rng.choice([b"close", b"keep-alive", b"Upgrade, Close", b"closed-x"])),
        (b"X-Content-Length", b"7"),
        (b"Server", b"content-length: 1"),
    ]
    headers, body = rng.sample(optional, rng.randint(0, len(optional))), noise(rng, 12)
    status, framing = rng.choice([200] * 4 + [202, 204, 304, 404, 503]), rng.choice(["length", "chunks", "close"])
    if framing == "length":
        headers += [(b"Content-Length", b"%0*d" % (rng.randint(1, 4), len(body)))] * rng.choice([1, 1, 2])
    elif framing == "chunks":
        headers += [(b"Transfer-Encoding", rng.choice([b"chunked", b"Chunked"]))]
        headers += [(b"Content-Length", b"2")] * (rng.random() < 0.1)
        sizes = b"%x", b"%X", b"00%x", b"%x;a=b", b"%x "
        body = b"".join(rng.choice(sizes) % len(part) + b"\r\n" + part + b"\r\n" for part in cut(rng, body))
        body += b"0\r\n" + rng.choice([b"", b"Trailer: x\r\n"]) + b"\r\n"
    interim = b"".join(head(rng, rng.choice([100, 103]), optional[:3]) for _ in range(rng.choice([0, 0, 0, 1, 2])))
    return interim + head(rng, status, headers) + (b"" if status in (204, 304) else body)


def damaged(rng, answer):
    for _ in range(rng.choice([1, 1, 2])):
        at = rng.randint(0, len(answer))
        inserted, removed = rng.choice([b"", rng.choice(FRAGMENTS)]), rng.choice([0, 1, 1, 2, 9, len(answer)])
        answer = answer[:at] + inserted + answer[at + removed :]
    return answer


def cut(rng, data):
    offsets = sorted({0, len(data), *(rng.randint(0, len(data)) for _ in range(rng.choice([0, 1, 3, 30])))})
    return [data[start:end] for start, end in zip(offsets, offsets[1:])]


def by_us(pieces):
    """Returns the answer, or None if the parser rejects it. An answer with bytes after it keeps nothing alive."""
    response, body, pieces = Response(), b"", [*pieces, b""]
    try:
        while not response.is_complete:
            body += response.feed(pieces.pop(0))
    except ProtocolError:
        return None
    return Parsed(response.status, response.type, response.id.lower(), body, response.keeps_alive and not any(pieces))


def by_h11(answer):
    """Returns the answer, or why h11 rejects it."""
    connection, body = h11.Connection(h11.CLIENT), b""
    connection.send(h11.Request(method="GET", target="/", headers=[("Host", "a")]))
    connection.send(h11.EndOfMessage())
    connection.receive_data(answer)
    try:
        while not isinstance(event := connection.next_event(), h11.EndOfMessage):
            if event is h11.NEED_DATA:
                connection.receive_data(b"")
            elif isinstance(event, h11.Response):
                status, headers = event.status_code, {k: v.decode("latin-1").lower() for k, v in event.headers}
            elif isinstance(event, h11.Data):
                body += event.data
    except h11.RemoteProtocolError as error:
        return str(error)
    kind = headers.get(b"content-type", "").partition(";")[0].strip(" \t")
    keeps_alive = connection.their_state is h11.DONE and connection.trailing_data == (b"", False)
    return Parsed(status, kind, headers.get(b"x-tandem-context", ""), body, keeps_alive)


def is_tolerated(answer, got, fault):
    """Reports whether h11 has rejected something that our parser skips on purpose, because it does not need it."""
    if got.status in (204, 304) and re.search("Content-Length|Transfer-Encoding", fault):
        return True
    if b"chunked" in answer.lower() and "Content-Length" in fault:
        return True
    return re.search("illegal (header|status) line|continuation line at start", fault)


def test_valid_answers_are_read_alike():
    rng = random.Random(SEED)
    for _ in range(ANSWERS):
        answer = valid_answer(rng)
        assert by_us(cut(rng, answer)) == by_h11(answer), answer
        short = answer[: rng.randrange(1, len(answer))]
        want = by_h11(short)
        assert by_us(cut(rng, short)) == (None if isinstance(want, str) else want), short


def test_damaged_answers_are_read_alike():
    rng = random.Random(SEED)
    for _ in range(ANSWERS):
        answer = damaged(rng, valid_answer(rng))
        got, want = by_us(cut(rng, answer)), by_h11(answer)
        assert by_us(cut(rng, answer)) == got, answer
        if isinstance(want, str):
            assert not got or is_tolerated(answer, got, want), (answer, want)
        elif not got:
            assert OTHER_VERSION.search(answer), answer
        else:
            assert (got.status, got.body) == (want.status, want.body), answer
            assert want.keeps_alive or not got.keeps_alive, answer
