"""Tests for pytest-django."""

import pytest

import tandem

from . import work
from .models import Order


@pytest.mark.django_db(transaction=True)
def test_a_function_has_the_database_the_settings_and_the_outbox(tandem_cluster, settings, mailoutbox):
    Order.objects.create()
    settings.DISCOUNT = 5
    work.notify.remote()
    assert (work.delete.remote(), work.describe.remote()[-1], len(mailoutbox)) == (1, 5, 1)


def test_a_database_that_no_test_asks_for_is_refused(tandem_cluster):
    with pytest.raises(tandem.RemoteError, match="not a test database"):
        work.delete.remote("unused")
