"""Unit tests with tandem.testing. None of them has a cluster."""

import asyncio
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timezone

import pytest

import tandem
from tandem import testing
from tandem.testing import Queued


@pytest.fixture
def app():
    return tandem.App("scans")


@pytest.fixture
def ocr(app):
    @app.function
    def ocr(page: int, days: tuple[date, ...] = (), scan: bytes = b"") -> None:
        raise AssertionError("a recorded run must not run")

    return ocr


def test_a_function_and_its_threads_have_the_job(ocr):
    tick = datetime(2030, 1, 1, tzinfo=timezone.utc)
    with testing.Job(ocr, attempt=2, retries=3, tick=tick) as job, ThreadPoolExecutor() as threads:
        with testing.Job():
            ocr.queue(0)
        assert tandem.current_job() is job
        threads.submit(lambda: tandem.current_job().progress(1, 2, "half") or ocr.queue(1)).result()
        with pytest.raises(ValueError, match="counts from 0"):
            job.progress(-1)
    assert (job.function, job.attempt, job.retries, job.tick, job.after) == ("ocr", 2, 3, tick, None)
    assert (job.reports, job.queued) == ([tandem.Progress(1, 2, "half")], [Queued("scans", "ocr", {"page": 1}, {})])
    assert tandem.current_job() is None


def test_a_job_reads_the_results_or_the_error_of_earlier_work():
    after = testing.Job(after=testing.after(2, 3)).after
    assert (after.state, after.results, after.error, testing.after([2]).result) == ("ok", [2, 3], None, [2])
    error = tandem.Canceled("canceled", canceller="omar", reason="Stop")
    after = testing.after(error=error)
    assert (after.state, after.canceller, after.reason, after.error) == ("canceled", "omar", "Stop", error)
    with pytest.raises(tandem.Canceled):
        sum(after.results)


def test_a_cancel_interrupts_the_next_report_and_no_cleanup():
    async def report():
        job.progress(1)

    with testing.Job() as job:
        job.cancel("Stop", by="omar")
        with pytest.raises(tandem.worker.Canceled, match="canceled by omar: Stop"):
            job.progress(1)
        job.send("cleanup")
    assert (job.reports, job.sent) == ([], ["cleanup"])
    with testing.Job() as job:
        job.cancel()
        with pytest.raises(asyncio.CancelledError):
            asyncio.run(report())


def test_a_chosen_id_is_a_uuid_in_its_usual_spelling(ocr):
    id = tandem.new_id()
    with testing.Recorder():
        assert ocr.options(id=id.replace("-", "").upper()).queue(1).id == id
        with pytest.raises(ValueError, match="UUID"):
            ocr.options(id="order-7").queue(1)


def test_runs_and_schedules_have_their_arguments_and_options(ocr):
    id, arguments = tandem.new_id(), {"page": 1, "days": (date(2030, 1, 1),), "scan": b"\xff" * 100}
    with testing.Recorder() as recorded, tandem.Client() as client:
        assert tandem.current_job() is None
        first = ocr.options(id=id, retries=0, on_behalf_of="omar").queue(**arguments)
        client.start("unimported/send", {"to": "ann"}, after=[first], delay=5)
        client.start_exec("gzip", ["-9"])
        ocr.options(retries=2).schedule("ann", "@daily", **arguments)
    assert recorded.queued[:2] == [
        Queued("scans", "ocr", arguments, {"id": id, "retries": 0, "on_behalf_of": "omar"}),
        Queued("unimported", "send", {"to": "ann"}, {"after": [id], "delay": 5}),
    ]
    assert (recorded.queued[2].actor, recorded.queued[2].arguments["args"]) == ("gzip", ["-9"])
    assert recorded.scheduled == [Queued("scans", "ocr", arguments, {"cron": "@daily", "retries": 2})]
    assert recorded.scheduled[0].id == "ann"


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        (lambda ocr: ocr.queue(), TypeError),
        (lambda ocr: ocr.queue("one"), tandem.BadValue),
        (lambda ocr: ocr.options(replace=True).queue(1), TypeError),
        (lambda _: tandem.Client().start("scans/ocr", {"pages": 1}), tandem.BadValue),
        (lambda _: tandem.Client().add_schedule("ann", "scans/ocr", cron="@daily"), tandem.BadValue),
    ],
)
def test_a_mistake_fails_and_is_not_recorded(ocr, mistake, error):
    with testing.Recorder() as recorded, pytest.raises(error):
        mistake(ocr)
    assert recorded.queued + recorded.scheduled == []


def test_concurrent_tasks_have_their_own_jobs(ocr):
    async def work(attempt):
        with testing.Job(attempt=attempt) as job:
            await asyncio.sleep(0)
            await ocr.queue.aio(tandem.current_job().attempt)
        return [run.arguments["page"] for run in job.queued]

    async def both():
        return await asyncio.gather(work(1), work(2))

    assert asyncio.run(both()) == [[1], [2]]


def test_no_request_reaches_a_cluster(app, ocr):
    @app.function
    def lines() -> Iterator[str]:
        yield ""

    with socket.create_server(("127.0.0.1", 0)) as server:
        earlier = tandem.Client(f"http://127.0.0.1:{server.getsockname()[1]}")
        with testing.Job(), earlier:
            run = earlier.start("unimported/send")
            for request in (
                lambda: earlier.call("unimported/send"),
                lambda: earlier.cancel(run),
                lambda: earlier.exec("gzip"),
                lambda: ocr.queue(1).result(),
                lambda: ocr.options(retries=1).remote(1),
                lambda: asyncio.run(ocr.remote.aio(1)),
                lambda: list(ocr.map([1])),
                lambda: list(lines.stream()),
            ):
                with pytest.raises(RuntimeError, match="needs a cluster"):
                    request()
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_after_the_block_an_app_looks_for_its_cluster_again(ocr):
    with testing.Recorder():
        ocr.queue(1)
        client = tandem.Client()
    with pytest.raises(ValueError, match="no gateway"):
        ocr.queue(1)
    with pytest.raises(RuntimeError, match="make a new client"):
        client.runs()
