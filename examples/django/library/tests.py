"""Unit tests, which need no cluster. Run them with `python manage.py test`."""

from datetime import UTC, datetime

from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import TestCase

from tandem import RemoteError, testing

from . import tasks
from .models import Document, Reader


class Tests(TestCase):
    def test_an_upload_queues_the_work(self) -> None:
        with testing.Recorder() as recorded:
            self.client.post("/upload", {"file": SimpleUploadedFile("a.txt", b"one two")})
        split, end = recorded.queued
        assert (split.function, split.arguments) == ("library.tasks.split", {"document_id": Document.objects.get().pk})
        assert end.options["after_tree"] == split.id

    def test_the_sum_waits_for_all_pages(self) -> None:
        with testing.Job() as job:
            tasks.split.call(Document.objects.create(text="word\n" * 21).pk)
        first, second, total, *_ = job.queued
        assert (total.function, total.options["after"]) == ("library.tasks.add_up", [first.id, second.id])
        with testing.Job(after=testing.after(20, 1)):
            assert tasks.add_up.call() == 21

    def test_an_error_is_stored(self) -> None:
        with testing.Job(after=testing.after(error=RemoteError("torn"))):
            tasks.handle_error.call(Document.objects.create().pk)
        assert Document.objects.get().error == "torn"

    def test_a_reader_gets_one_digest_for_each_tick(self) -> None:
        with testing.Recorder() as recorded:
            self.client.post("/subscribe", {"name": "ann", "cron": "@daily"})
        [schedule] = recorded.scheduled
        assert (schedule.function, schedule.options["cron"]) == ("library.tasks.send_digest", "@daily")
        for attempt in 1, 2:
            with testing.Job(attempt=attempt, tick=datetime(2030, 1, 1, tzinfo=UTC)):
                tasks.send_digest.call(**schedule.arguments)
        assert Reader.objects.get().digests.count() == 1
        self.assertContains(self.client.get("/"), "0 words at 20")

    def test_a_wrong_argument_fails_at_once(self) -> None:
        with testing.Recorder(), self.assertRaisesMessage(TypeError, "document_id"):
            tasks.split.enqueue()
