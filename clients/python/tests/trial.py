"""Measurements of the client. TestTrial in ../python_test.go runs them. They need Linux and ffmpeg."""

import asyncio
import filecmp
import os
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path

import httpx
import pytest

import tandem

MB = 1_000_000
ROUNDS = 3

CLIENT = """
import sys, pathlib, tandem
def peak(): return int(pathlib.Path("/proc/self/status").read_text().split("VmHWM:")[1].split()[0]) * 1024
client = tandem.Client()
before = peak()
client.exec("sh", [sys.argv[1]], input=pathlib.Path("in"), stdout="python.out")
print(peak() - before)
"""


def memory(pid, field):
    return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) * 1024


def processes(cluster):
    """Returns the command lines of the cluster's own processes, by their ids."""
    found, parents = {}, [cluster.process.pid]
    for pid in parents:
        try:
            if Path(f"/proc/{pid}/exe").resolve().parent == cluster.commands:
                words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
                found[pid] = f"node {words[1]}" if Path(words[0]).name == "node" else "shim"
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                parents += map(int, children.read_text().split())
        except OSError:  # It has just ended.
            continue
    return found


def timed(command, **options):
    begun = time.perf_counter()
    done = subprocess.run(command, check=True, **options)
    return time.perf_counter() - begun, done.stdout


# The first hardly computes, so its time is that of the transport.
@pytest.mark.parametrize("output", ["-f s16be", "-f flac"])
def test_a_large_file_through_ffmpeg(cluster, logged_in, output):
    size = int(os.environ["TANDEM_TEST_MB"])
    with open("in", "wb") as file:
        file.writelines(os.urandom(MB) for _ in range(size))
    ffmpeg = f"exec ffmpeg -loglevel error -f s16le -ar 48000 -ac 2 -i - {output} -"
    node_exec = [cluster.commands / "node", "exec", "--keys", cluster.directory / "keys", "-i", "sh", "--", ffmpeg]
    before = {pid: memory(pid, "VmRSS") for pid in processes(cluster)}
    python, joined, growth = [], [], {}
    for _ in range(ROUNDS):
        took, grown = timed([sys.executable, "-c", CLIENT, ffmpeg], stdout=subprocess.PIPE)
        python.append(took)
        growth["the Python client"] = max(int(grown), growth.get("the Python client", 0))
        for pid, name in processes(cluster).items():  # A shim that is new counts with all that it has.
            growth[name] = max(memory(pid, "VmHWM") - before.get(pid, 0), growth.get(name, 0))
        with open("in", "rb") as source, open("exec.out", "wb") as sink:
            joined.append(timed(node_exec, stdin=source, stdout=sink, env=cluster.env)[0])
    assert filecmp.cmp("python.out", "exec.out", shallow=False)
    for name in "in", "python.out", "exec.out":
        os.remove(name)
    python, joined = statistics.median(python), statistics.median(joined)
    print(f"\n{size} MB through ffmpeg {output}, medians of {ROUNDS} rounds, at a load of {os.getloadavg()[0]:.1f}:")
    print(
        f"  Python {python:.2f} s with its start, node exec -i {joined:.2f} s: ratio {python / joined:.2f} (goal 1.5)"
    )
    print("  growth in MB (goal 64):", ", ".join(f"{name} {grown / MB:.0f}" for name, grown in growth.items()))
    assert max(growth.values()) <= 64 * MB


def test_the_cost_of_a_call(cluster, logged_in):
    calls, options = 1000, {"base_url": cluster.url, "headers": {"Authorization": f"Bearer {cluster.token}"}}

    def report(name, begun):
        print(f"  {name}: {(time.process_time() - begun) / calls * 1e6:.0f} µs")

    async def with_asyncio():
        async with httpx.AsyncClient(**options) as plain:
            begun = time.process_time()
            for n in range(calls):
                (await plain.post("/v1/actors/test/echo", json=n)).json()
            report("httpx.AsyncClient.post", begun)
        async with tandem.AsyncClient() as client:
            await client.call("test/echo")
            begun = time.process_time()
            for n in range(calls):
                await client.call("test/echo", n)
            report("AsyncClient.call", begun)
            begun = time.process_time()
            assert len([n async for n in client.map("test/echo", range(calls), concurrency=64)]) == calls
            report("AsyncClient.map, 64 at once", begun)

    print("\nprocessor time of the client for one call:")
    with httpx.Client(**options) as plain:
        begun = time.process_time()
        for n in range(calls):
            plain.post("/v1/actors/test/echo", json=n).json()
        report("httpx.Client.post", begun)
    with tandem.Client() as client:
        client.call("test/echo")
        begun = time.process_time()
        for n in range(calls):
            client.call("test/echo", n)
        report("Client.call", begun)
        begun = time.process_time()
        assert len(list(client.map("test/echo", range(calls)))) == calls
        report("Client.map, 8 at once", begun)
        begun = time.process_time()
        assert [call.result() for call in [client.submit("test/echo", n) for n in range(calls)]] == list(range(calls))
        report("Client.submit, 64 at once", begun)
    asyncio.run(with_asyncio())
