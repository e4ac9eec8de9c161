from typing import Any

from django.apps import apps
from django.conf import settings
from django.core import mail
from django.tasks import task
from django.utils import timezone

import tandem.django

app = tandem.App("store", workers=1, start_timeout="3m")
tandem.django.setup(app)
plain = tandem.App("plain", workers=1, start_timeout="3m")  # It does without tandem.django.
PAYMENTS_AT_IMPORT = settings.PAYMENTS


def orders() -> Any:
    return apps.get_model("store.Order").objects


@task
def clean_up() -> None:
    orders().all().delete()
    mail.send_mail("Cleaned up", "", None, ["owner@example.com"])


@plain.function
def delete(alias: str = "default") -> int:
    return orders().using(alias).delete()[0]


@plain.function
async def delete_async() -> int:
    return (await orders().all().adelete())[0]


@plain.function
def describe() -> tuple[str, str, int]:
    return PAYMENTS_AT_IMPORT, timezone.get_default_timezone_name(), getattr(settings, "DISCOUNT", 0)


@plain.function
def notify() -> None:
    mail.send_mail("Hello", "", None, ["owner@example.com"])


@plain.entity
class Clerk:
    def __init__(self) -> None:
        self._deleted = delete()

    def deleted(self) -> int:
        return self._deleted
