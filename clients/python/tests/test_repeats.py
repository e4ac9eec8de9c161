"""at_most_once and at_least_once: what a function declares, and what its runs ask for."""

import pytest

import tandem
from tandem import testing

MOST = {"at_most_once": True}
LEAST = {"at_least_once": True}
NOT_LEAST = {"at_least_once": False}


def mail_of(app, **declared):
    @app.function(**declared)
    def mail() -> None: ...

    return mail


def options_of(function):
    with testing.Recorder() as recorded:
        function.queue()
    return recorded.queued[0].options


def schedule_options_of(function):
    with testing.Recorder() as recorded:
        function.schedule("s", "@daily")
    return {name: value for name, value in recorded.scheduled[0].options.items() if name != "cron"}


@pytest.mark.parametrize(
    ("of_app", "of_function", "defaults"),
    [
        ({}, {}, None),
        ({}, LEAST, LEAST),
        ({}, MOST, MOST),
        ({}, {"retries": 0}, {"retries": 0}),
        ({}, {"requeue_on_drain": False}, {"requeue_on_drain": False}),
        (LEAST, {}, LEAST),
        (MOST, {}, MOST),
        (NOT_LEAST, {}, NOT_LEAST),
        (LEAST, NOT_LEAST, NOT_LEAST),
        (LEAST, {"retries": 0}, {"retries": 0}),
        (LEAST, {"retries": 3}, {**LEAST, "retries": 3}),
        ({**LEAST, "requeue_on_drain": True, "deploy_wait": "5s"}, MOST, {**MOST, "deploy_wait": "5s"}),
        (MOST, LEAST, LEAST),
        (MOST, {"retries": 3}, {"retries": 3}),
        (MOST, {"at_most_once": False}, {"at_most_once": False}),
        (MOST, {"requeue_on_drain": True}, {"retries": 0, "requeue_on_drain": True}),
    ],
)
def test_a_function_declares_what_its_user_has_said_and_overrides_its_app(of_app, of_function, defaults):
    app = tandem.App("shop", **of_app)
    mail_of(app, **of_function)
    marks = vars(app._endpoints["mail"].handler)
    assert (marks["_tandem_defaults"], marks["_tandem_lost_after"]) == (defaults, None)


@pytest.mark.parametrize(
    ("declared", "given", "sent"),
    [
        ({}, {}, {}),
        ({}, LEAST, LEAST),
        ({}, {"retries": 0}, {"retries": 0}),
        ({}, {"requeue_on_drain": False}, {"requeue_on_drain": False}),
        (LEAST, {}, LEAST),
        (MOST, {}, MOST),
        ({"retries": 0, "requeue_on_drain": True}, {}, {"retries": 0, "requeue_on_drain": True}),
        ({"retries": 3, "deploy_wait": "5s"}, LEAST, {**LEAST, "retries": 3, "deploy_wait": "5s"}),
        ({"retry_on": "lost"}, LEAST, {**LEAST, "retry_on": "lost"}),
        ({**LEAST, "retries": 3, "requeue_on_drain": True}, MOST, MOST),
        (LEAST, NOT_LEAST, NOT_LEAST),
        (LEAST, {"retries": 0}, {"retries": 0}),
        ({"retries": 3, "requeue_on_drain": True}, {"retries": 0}, {"retries": 0}),
        (MOST, LEAST, LEAST),
        (MOST, {"retries": 2}, {"retries": 2}),
        ({"retries": 1, "prefetch": True}, {}, {"retries": 1}),
    ],
)
def test_a_run_keeps_what_its_function_declares_unless_it_overrides_that(declared, given, sent):
    assert options_of(mail_of(tandem.App("shop"), **declared).options(**given)) == sent


def test_later_options_override_earlier_ones():
    mail = mail_of(tandem.App("shop"))
    assert options_of(mail.options(**MOST).options(**LEAST)) == LEAST
    assert options_of(mail.options(retries=2).options(**MOST)) == MOST


def test_the_lease_of_a_function_or_an_app_overrides_that_of_the_preset():
    app = tandem.App("shop", lost_after="1h")
    assert options_of(mail_of(app, **LEAST)) == {}  # The workers declare both.
    assert vars(app._endpoints["mail"].handler)["_tandem_lost_after"] == "1h"
    leased = mail_of(tandem.App("other"), lost_after="never")
    assert options_of(leased.options(**LEAST)) == {**LEAST, "lost_after": "never"}


@pytest.mark.parametrize(
    ("declared", "is_queued"),
    [(MOST, False), (NOT_LEAST, False), ({"retries": 0}, False), (LEAST, True), ({**LEAST, "lost_after": "1h"}, True)],
)
def test_only_retries_take_a_call_through_the_queue(declared, is_queued):
    mail = mail_of(tandem.App("shop"), **declared)
    with testing.Recorder():
        assert mail.options()._caller(True)._is_queued is is_queued


def test_a_schedule_leaves_out_what_a_deploy_may_change():
    assert schedule_options_of(mail_of(tandem.App("a"), **LEAST)) == {}
    assert schedule_options_of(mail_of(tandem.App("b"), **LEAST).options(**MOST)) == MOST
    assert schedule_options_of(mail_of(tandem.App("c"), retries=3).options(**LEAST)) == {**LEAST, "retries": 3}


@pytest.mark.parametrize(
    ("of_app", "of_entity", "sent"),
    [({}, {}, {}), (LEAST, {}, {}), (MOST, {}, MOST), ({}, MOST, MOST), (MOST, {"at_most_once": False}, {})],
)
def test_an_entity_runs_at_most_once_if_it_or_its_app_says_so(of_app, of_entity, sent):
    @tandem.App("shop", **of_app).entity(**of_entity)
    class Cart:
        def expire(self) -> None: ...

    expire = Cart.of("7").expire
    assert options_of(expire.options(delay=5)) == {"delay": 5, **sent}
    assert schedule_options_of(expire) == sent
    assert options_of(expire) == sent


@pytest.mark.parametrize("word", ["at_least_once", "at_most_once"])
def test_only_true_and_false_are_taken(word):
    wrong = {word: "no"}
    with pytest.raises(TypeError, match=word):
        tandem.App("shop", **wrong)
    with pytest.raises(TypeError, match=word):
        mail_of(tandem.App("shop"), **wrong)
    with pytest.raises(TypeError, match=word):
        mail_of(tandem.App("shop")).options(**wrong)
    with testing.Recorder(), tandem.Client() as client, pytest.raises(TypeError, match=word):
        client.add_schedule("s", "shop/mail", cron="@daily", **wrong)
