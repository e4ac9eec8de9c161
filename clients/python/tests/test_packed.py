"""Only a request that names the format of functions has it, and people do not see it."""

import base64
import json
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request

import numpy as np
import pydantic
import pytest
import shop

from tandem import _tagged, _wire

PACKED = _tagged.pack({"data": {"$bytes": 0}, "$exact": 1}, [b"hi"])
LARGE = bytes(_tagged.pack({"data": {"$bytes": 0}, "$exact": 1}, [bytes(1 << 20)]))
TEXT = base64.b64encode(PACKED).decode()
CBOR = "application/cbor"


@pytest.fixture
def client(shop_cluster):
    with shop_cluster.client() as client:
        yield client


def post(cluster, body, kind, agent="test"):
    headers = {"Accept": _wire.JSON, "Content-Type": kind}
    request = urllib.request.Request(cluster.url + "/v1/actors/shop/size", body, {**headers, "User-Agent": agent})
    try:
        with urllib.request.urlopen(request) as answer:
            return answer.read() if kind == CBOR else json.load(answer)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)["detail"]


@pytest.mark.parametrize("body", [PACKED, LARGE, _wire.MAGIC], ids=len)
def test_bytes_are_only_bytes(shop_cluster, client, body):
    assert post(shop_cluster, body, _wire.BYTES) == len(body)
    assert client.call("shop/echo", body) == body
    assert shop.echo.remote(body) == body
    assert shop.echo.queue(body).result() == body


def test_text_is_only_text(shop_cluster, client):
    """A parameter for bytes takes base64. It gets all of them, and not the two that they would have if unpacked."""
    assert post(shop_cluster, f' "{TEXT}"'.encode(), _wire.JSON) == len(PACKED)
    assert post(shop_cluster, bytes([0x58, len(PACKED)]) + PACKED, CBOR) == bytes([0x18, len(PACKED)])
    for queue in False, True:
        assert client.wait(client.start("shop/size", PACKED, queue=queue).id).result == len(PACKED)
    command = ["tandem", "exec", "--nats", shop_cluster.address, "shop/size", "--json", json.dumps(TEXT)]
    assert json.loads(subprocess.check_output(command)) == len(PACKED)
    assert shop.echo.attach(client.start("shop/echo", {"value": TEXT}).id).result() == TEXT


def test_the_content_type_declares_the_format(shop_cluster):
    for body, kind in (PACKED, _wire.BYTES), (json.dumps(TEXT).encode(), _wire.JSON):
        assert post(shop_cluster, body, kind + "; format=tandem-values") == 2
        assert "update the package" in post(shop_cluster, body, kind, agent="tandem-python")


def test_lists_and_pages_have_no_tags(shop_cluster):
    run = shop.export.queue(shop.Photo(b"PNG", np.zeros(3)), pydantic.SecretStr("hunter2"))
    run.result()
    photo = {"data": "(bytes)", "pixels": "(array of shape [3])", "taken": None}
    assert json.loads(run.status().summary) == {"photo": photo, "password": "(secret)"}
    photo["data"] = "UE5H"
    for way in ("--gateway", shop_cluster.url), ("--nats", shop_cluster.address):
        lines = subprocess.check_output(["tandem", "logs", *way, run.id]).splitlines()
        assert list(map(json.loads, lines)) == [[1, 2], photo]

    def page(path):
        url = urllib.parse.urljoin(shop_cluster.dashboard, f"/dashboard/runs/{run.id}{path}")
        with urllib.request.urlopen(url) as answer:
            return json.load(answer)

    while "result" not in (details := page("")):
        time.sleep(0.1)
    assert json.loads(details["arguments"]) == {"photo": photo, "password": "(secret)"}
    assert json.loads(details["result"]) == photo
    assert page("/log")["pieces"][0]["text"] == "[1,2]\n"
    assert page("/log.txt") == [1, 2]
