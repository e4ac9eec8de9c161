"""The preset at_least_once: what a function declares, and what its runs ask for."""

import pytest

import tandem
from tandem import testing

PRESET = {"retries": 25, "retry_on": "error,drained,lost", "requeue_on_drain": True, "deploy_wait": "1h"}
LEASE = {"lost_after": "45.000s"}
OFF = {"retries": 0, "requeue_on_drain": False}


def mail_of(app, **declared):
    @app.function(**declared)
    def mail() -> None: ...

    return mail


def options_of(function):
    with testing.Recorder() as recorded:
        function.queue()
    return recorded.queued[0].options


@pytest.mark.parametrize(
    ("of_app", "of_function", "defaults", "lease"),
    [
        ({}, {"at_least_once": True}, PRESET, "45s"),
        ({"at_least_once": True}, {}, PRESET, "45s"),
        ({"at_least_once": True}, {"at_least_once": False}, None, None),
        ({"at_least_once": True}, {"retries": 0, "lost_after": "never"}, {**PRESET, "retries": 0}, "never"),
        ({"deploy_wait": "5s", "lost_after": "1h"}, {"at_least_once": True}, {**PRESET, "deploy_wait": "5s"}, "1h"),
    ],
)
def test_single_options_override_what_a_function_declares(of_app, of_function, defaults, lease):
    app = tandem.App("shop", **of_app)
    mail_of(app, **of_function)
    marks = vars(app._endpoints["mail"].handler)
    assert (marks["_tandem_defaults"], marks["_tandem_lost_after"]) == (defaults, lease)


def test_a_run_keeps_what_its_function_declares():
    assert options_of(mail_of(tandem.App("a")).options(at_least_once=True)) == {**PRESET, **LEASE}
    own = mail_of(tandem.App("b"), retries=3, deploy_wait="5s", lost_after="1h")
    assert options_of(own.options(at_least_once=True)) == {**PRESET, "retries": 3, "deploy_wait": "5s"}


def test_a_run_turns_the_preset_of_its_function_off_and_on():
    mail = mail_of(tandem.App("shop", at_least_once=True))
    assert options_of(mail) == PRESET  # The lease is left to the pool, which may be on macOS.
    assert options_of(mail.options(at_least_once=False)) == {**PRESET, **OFF}
    assert options_of(mail.options(at_least_once=False, retries=25)) == {**PRESET, "requeue_on_drain": False}
    assert options_of(mail.options(at_least_once=False).options(at_least_once=True)) == PRESET


def test_the_run_of_an_entity_waits_for_no_deploy():
    with testing.Recorder() as recorded, tandem.Client() as client:
        client.start((tandem.entity("cart", "7"), "expire"), at_least_once=True)
    assert {**recorded.queued[0].options, "deploy_wait": "1h"} == {**PRESET, **LEASE} != recorded.queued[0].options


def test_only_true_and_false_are_taken():
    with pytest.raises(TypeError, match="at_least_once"):
        tandem.App("shop", at_least_once="no")
    with pytest.raises(TypeError, match="at_least_once"):
        mail_of(tandem.App("shop"), at_least_once="no")
    with pytest.raises(TypeError, match="at_least_once"):
        mail_of(tandem.App("shop")).options(at_least_once="no")
