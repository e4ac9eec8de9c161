"""Work ends with the request of a web app."""

import asyncio
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
import shop
import uvicorn
from fastapi import BackgroundTasks, FastAPI, HTTPException, Request
from fastapi.responses import StreamingResponse
from support import ROOT, eventually, written

import tandem

tasks = []
pool = ThreadPoolExecutor(1)
api = FastAPI()
api.add_middleware(tandem.Middleware)


@api.post("/await")
async def awaits(file: Path):
    return await shop.wait.remote.aio(file)


@api.post("/block")
def blocks(file: Path):
    return shop.wait.remote(file)


@api.post("/executor/{kind}")
async def uses_executor(kind: str, file: Path):
    executor = {"default": None, "own": pool, "tandem": tandem.Executor()}[kind]
    function = shop.wait if kind == "tandem" else shop.wait.remote
    return await asyncio.get_running_loop().run_in_executor(executor, function, file)


@api.post("/submit")
def submits(file: Path, gateway: str):
    with tandem.Client(gateway) as client:
        return pool.submit(client.submit, "shop/wait", {"file": str(file)}).result().result()


@api.post("/echo")
def echoes():
    return list(pool.map(shop.echo.remote, [1]))


@api.post("/read/{how}")
async def reads_a_run(how: str, file: Path, gateway: str, run: str):
    async with tandem.AsyncClient(gateway) as client, client.attach(run) as job:
        file.with_suffix(".begun").write_text("reading\n")
        try:
            await (client.wait(run) if how == "wait" else job.result())
        except tandem.Canceled as error:
            file.write_text(error.reason + "\n")


@api.post("/record/{how}")
async def records_after_the_visitor_has_left(how: str, file: Path, gateway: str, request: Request):
    file.with_suffix(".begun").write_text("begun\n")
    while (await request.receive())["type"] != "http.disconnect":
        pass

    def work():
        if how == "executor":
            return pool.submit(shop.echo.remote, 7).result()
        run = shop.echo.queue(7)
        if how == "result":
            return run.result()
        with tandem.Client(gateway) as client:
            return client.wait(run.id).result

    file.write_text(f"{await asyncio.to_thread(work)}\n")


@api.post("/shared/{kind}")
async def starts_a_thread_for_all_visitors(kind: str, file: Path, request: Request):
    def serve_all():
        file.with_suffix(".begun").write_text("begun\n")
        visitor = written(file.with_suffix(".next"))
        try:
            file.write_text(shop.echo.remote(visitor) + "\n")
        except tandem.Canceled as error:
            file.write_text(error.reason + "\n")

    asyncio.get_running_loop().run_in_executor(pool if kind == "own" else None, serve_all)
    while (await request.receive())["type"] != "http.disconnect":
        pass
    file.with_suffix(".left").write_text("left\n")


@api.post("/map")
def maps(file: Path):
    return list(shop.wait.map([file]))


@api.post("/client")
def uses_client(file: Path, gateway: str):
    with tandem.Client(gateway) as client:
        return client.call("shop/wait", {"file": str(file)})


@api.post("/stream")
async def streams(file: Path):
    return StreamingResponse(shop.drip.stream(file))


@api.post("/blocking-stream")
def streams_in_thread(file: Path):
    return StreamingResponse(line + "\n" for line in shop.drip.stream(file))


@api.post("/handled")
async def fails_in_the_framework(file: Path):
    tasks.extend(asyncio.create_task(shop.wait.remote.aio(file)) for _ in range(3))  # The app has max_calls=2.
    await asyncio.to_thread(written, file.with_suffix(".begun"))
    raise HTTPException(403)


@api.post("/later")
async def calls_again(file: Path):
    with contextlib.suppress(tandem.Canceled):
        await shop.wait.remote.aio(file.with_suffix(".first"))
    try:
        await shop.echo.remote.aio(1)
    except tandem.Canceled as error:
        file.write_text(f"canceled by the middleware: {error.reason}\n")


@api.post("/rejected")
async def rejects_a_stream():
    return StreamingResponse(await shop.items.stream(-1))


@api.post("/background")
async def in_background(file: Path, tasks: BackgroundTasks):
    async def later():
        await asyncio.sleep(0.05)  # The server reports the end of the request as a disconnect.
        file.write_text(await shop.echo.remote.aio("done\n"))

    tasks.add_task(later)


@api.post("/fail/{how}")
async def fails(how: str, file: Path):
    if how == "late":
        await shop.wait.options(timeout=0.01).remote.aio(file)
    if how == "unavailable":
        await tandem.AsyncClient("127.0.0.1:1", retry=0).call("a/b")
    await shop.fail.remote.aio(how)


@contextlib.contextmanager
def serving(app):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = uvicorn.Server(uvicorn.Config(app, log_config=None, ws="none"))
        thread = threading.Thread(target=server.run, args=[[listener]], daemon=True)
        thread.start()
        yield listener.getsockname()
        server.should_exit = True
        thread.join(60)


@pytest.fixture(scope="module")
def site(shop_cluster):
    with serving(api) as address:
        yield address


@pytest.fixture(scope="module")
def site_with_setting(shop_cluster):
    app = FastAPI(routes=api.routes)
    app.add_middleware(tandem.Middleware, cancel_waits_and_executors=True)
    with serving(app) as address:
        yield address


def visit_and_leave(site, route, file, **parameters):
    with socket.create_connection(site) as visitor:
        query = httpx.QueryParams(file=file, **parameters)
        visitor.sendall(f"POST /{route}?{query} HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{{}}".encode())
        written(file.with_suffix(".begun"))


@pytest.mark.parametrize("route", ["await", "block", "map", "client", "stream", "blocking-stream", "later"])
def test_work_ends_when_the_visitor_leaves(site, shop_cluster, route, tmp_path):
    visit_and_leave(site, route, tmp_path / "job", gateway=shop_cluster.url)
    assert written(tmp_path / "job").startswith("canceled by")


@pytest.mark.parametrize("how", ["result", "wait", "executor"])
@pytest.mark.usefixtures("site_with_setting")  # Another app in the process must change nothing.
def test_waits_and_executors_outlast_the_visitor(site, shop_cluster, how, tmp_path):
    visit_and_leave(site, f"record/{how}", tmp_path / "job", gateway=shop_cluster.url)
    assert written(tmp_path / "job") == "7"


@pytest.mark.parametrize("kind", ["default", "own"])
@pytest.mark.parametrize(("app", "want"), [("site", "bob"), ("site_with_setting", "the visitor has left")])
def test_a_thread_that_a_request_has_started_serves_later_visitors(request, app, want, kind, tmp_path):
    visit_and_leave(request.getfixturevalue(app), f"shared/{kind}", tmp_path / "job")
    written(tmp_path / "job.left")
    (tmp_path / "job.next").write_text("bob\n")
    assert written(tmp_path / "job") == want


@pytest.mark.parametrize("route", ["executor/default", "executor/own", "executor/tandem", "submit"])
def test_a_call_in_an_executor_ends_and_its_thread_serves_others(site_with_setting, shop_cluster, route, tmp_path):
    visit_and_leave(site_with_setting, route, tmp_path / "job", gateway=shop_cluster.url)
    assert written(tmp_path / "job").startswith("canceled by")
    assert pool.submit(shop.echo.remote, 1).result() == 1
    assert post(site_with_setting, "echo", tmp_path).json() == [1]


def test_readers_leave_with_the_visitor_and_the_run_goes_on(site_with_setting, shop_cluster, tmp_path):
    with tandem.Client(shop_cluster.url) as client:
        run = client.start("shop/wait", {"file": str(tmp_path / "job")})
        for how in "wait", "attach":
            visit_and_leave(site_with_setting, f"read/{how}", tmp_path / how, gateway=shop_cluster.url, run=run.id)
        assert written(tmp_path / "wait") == written(tmp_path / "attach") == "the visitor has left"
        assert client.get_run(run).state == "running"
        client.cancel(run)


def post(site, route, tmp_path):
    return httpx.post(f"http://127.0.0.1:{site[1]}/{route}", params={"file": tmp_path / "job"}, timeout=100)


def test_work_ends_when_the_handler_fails(site, tmp_path):
    assert post(site, "handled", tmp_path).status_code == 403
    eventually(lambda: all(task.done() for task in tasks))
    assert [task.exception().reason for task in tasks] == ["the request has failed with status 403"] * 3


def test_a_stream_can_fail_before_the_answer_begins(site, tmp_path):
    assert post(site, "rejected", tmp_path).status_code == 422


def test_background_tasks_go_on(site, tmp_path):
    assert post(site, "background", tmp_path).status_code == 200
    assert written(tmp_path / "job") == "done"


@pytest.mark.parametrize(("how", "status"), [("input", 422), ("late", 504), ("unavailable", 503), ("secret", 500)])
def test_errors_become_statuses(site, how, status, tmp_path):
    answer = post(site, f"fail/{how}", tmp_path)
    assert answer.status_code == status
    assert ("no tea" in answer.text) == (how == "input")
    assert "secret" not in answer.text


@contextlib.contextmanager
def running(command, log, **options):
    with (
        log.open("wb") as out,
        subprocess.Popen(command, stdout=out, stderr=out, start_new_session=True, **options) as process,
    ):
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def logged(log, start):
    """Waits for a line that has start, and returns the rest of it."""

    def find():
        text = log.read_text().partition(start)[2]
        return "\n" in text and text.partition("\n")[0]

    return eventually(find, log.read_text)


@pytest.mark.skipif(sys.version_info < (3, 11), reason="one Python is enough for the browser")
def test_closing_the_tab_stops_the_model_of_the_example(command, tmp_path):
    if not (browser := shutil.which("chromium-headless-shell") or shutil.which("chromium")):
        pytest.skip("needs Chromium")
    example, log = ROOT / "examples/model/main.py", tmp_path / "log"
    assert len(example.read_text().splitlines()) < 60
    flags = "--headless --no-sandbox --disable-gpu --disable-background-networking --remote-debugging-port=0"
    only_local = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    with running([sys.executable, "-u", example], log, env={**os.environ, "PORT": "0"}):
        url = logged(log, "Uvicorn running on ").split()[0] + "/generate?prompt=to+be"
        with running(
            [browser, *flags.split(), only_local, f"--user-data-dir={tmp_path}/profile", "about:blank"],
            tmp_path / "browser",
        ):
            tools = "http://" + logged(tmp_path / "browser", "DevTools listening on ws://").partition("/")[0]
            with urllib.request.urlopen(urllib.request.Request(f"{tools}/json/new?{url}", method="PUT")) as answer:
                tab = json.load(answer)["id"]
            logged(log, "GET /generate")  # The answer begins with the first token.
            urllib.request.urlopen(f"{tools}/json/close/{tab}").close()
            assert logged(log, "the model stops: ").startswith("canceled by")
