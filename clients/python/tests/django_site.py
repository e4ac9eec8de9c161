"""The project of test_django.py."""

import asyncio
import os
from pathlib import Path

from django.conf import settings
from django.db import connection, transaction
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished

import tandem.django

settings.configure(
    TIME_ZONE="UTC",
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["TANDEM_TEST_DATABASE"]}},
    TASKS={"default": {"BACKEND": "tandem.django.Backend", "OPTIONS": {"app": "django_site.app"}}},
)
app = tandem.App("site", workers=1, ladder={"ask": "2m"})
tandem.django.setup(app)


@app.function
def no_task() -> None:
    pass


class Broken(Exception):
    pass


@task
def echo(*args, **kwargs):
    return args, kwargs


@tandem.django.options(retries=1, retry_delay="1ms")
@task(takes_context=True)
def flaky(context, failures):
    if context.attempt <= failures:
        raise Broken(f"attempt {context.attempt}")
    return context.task_result.id


@task(takes_context=True)
def doze(context):
    if context.attempt == 1:
        raise tandem.Snooze(0)


@tandem.django.options(retries=1, retry_delay="1ms")
@task
def fails_afterwards(where):
    if where == "connection":
        connection.close_if_unusable_or_obsolete = fail_once
    return object() if where == "result" else where


def fail_once():
    del connection.close_if_unusable_or_obsolete
    raise Broken("in the connection")


@receiver(task_finished)
def notify(task_result, **_):
    if task_result.args == ["receiver"]:
        raise Broken("in the receiver")


@task
def greet(name):
    return [name, tandem.current_job().function]


@task
def lose_connection():
    connection.cursor().execute("select 1")
    connection.connection.close()


@task
async def wait(file):
    Path(file).write_text("begun\n")
    await asyncio.sleep(600)


@task
@transaction.atomic
def decorated(recurses=False):
    return recurses and decorated.func(unknown=1)
