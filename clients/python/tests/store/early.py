"""Tests whose cluster starts before the test databases exist, and outlasts them."""

import multiprocessing
import os
import sys

import pytest
from django.core import mail
from django.test import TransactionTestCase, override_settings
from django.test.runner import DiscoverRunner

import tandem

from . import work
from .models import Order

MANAGE = {"command": [sys.executable, "-m", "django"], "protocol": "lines"}
cluster = tandem.local(work.app, work.plain, pools={"manage": MANAGE})


def assert_refused(why: str, alias: str = "default") -> None:
    with pytest.raises(tandem.RemoteError, match=f"cannot use the database '{alias}' in this test, because .*{why}"):
        work.delete.remote(alias)


class Runner(DiscoverRunner):
    def run_tests(self, labels):
        multiprocessing.set_start_method(os.environ.get("STORE_START", "fork"), force=True)
        with cluster:
            assert_refused("not a test database")
            failures = super().run_tests(labels)
            assert_refused("not a test database")
            work.notify.remote()
        return failures


class Workers(TransactionTestCase):
    databases = ("default", "replica", "memory")

    def setUp(self):
        Order.objects.create()

    def test_a_task_has_the_database_and_the_outbox(self):
        cluster.client().wait(work.clean_up.enqueue().id)
        assert not Order.objects.exists()
        assert [message.subject for message in mail.outbox] == ["Cleaned up"]

    def test_an_async_function_has_the_database(self):
        assert work.delete_async.remote() == 1

    def test_an_entity_has_the_database_at_its_start(self):
        assert work.Clerk.of("a").deleted.remote() == 1

    def test_a_program_has_the_database(self):
        cluster.client().exec("manage", ["flush", "--noinput"])
        assert not Order.objects.exists()

    def test_a_mirror_has_the_database(self):
        assert work.delete.remote("replica") == 1

    def test_other_databases_are_refused(self):
        assert_refused("in memory", "memory")
        assert_refused("not a test database", "unused")

    def test_overrides_begin_and_end(self):
        before = work.describe.remote()
        with override_settings(TIME_ZONE="Asia/Tokyo", DISCOUNT=5):
            assert work.describe.remote() == ("sandbox", "Asia/Tokyo", 5)
        assert work.describe.remote() == before

    def test_an_override_that_cannot_travel_is_named(self):
        with override_settings(DISCOUNT=lambda: 5), self.assertLogs("tandem") as logs:
            work.describe.remote()
        assert "DISCOUNT" in logs.output[0]


class ParallelWithOwnCluster(TransactionTestCase):
    def test_has_the_copy_of_its_process(self):
        Order.objects.create()
        with tandem.local(work.plain):
            assert work.delete.remote() == 1


class ParallelInMemory(TransactionTestCase):
    def test_is_refused(self):
        with tandem.local(work.plain):
            assert_refused("without --parallel")


class ParallelWithSharedCluster(TransactionTestCase):
    def test_is_refused(self):
        assert_refused("--parallel")
