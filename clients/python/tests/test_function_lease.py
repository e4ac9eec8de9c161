"""lost_after on an app, a function and an entity."""

from datetime import timedelta

import pytest

import tandem


def test_app_and_entity_give_their_pools_a_text() -> None:
    app = tandem.App("leased", lost_after=timedelta(minutes=5))
    app.entity(lost_after=90)(type("Own", (), {"run": lambda self: None}))
    app.entity(type("Inherits", (), {"run": lambda self: None}))
    assert app._pool == {"lost_after": "300.000s"}
    assert [kind.pool["lost_after"] for kind in app._kinds.values()] == ["90.000s", "300.000s"]
    assert tandem.App("plain")._pool == {}


@pytest.mark.parametrize(("given", "text"), [("never", "never"), ("5m", "5m"), (90, "90.000s")])
def test_function_is_marked_as_the_worker_expects(given: "str | int", text: str) -> None:
    app = tandem.App("leased")

    @app.function(lost_after=given)
    def train() -> None: ...

    marks = vars(tandem.worker.lost_after(text)(lambda: None))
    assert marks
    assert marks.items() <= vars(app._endpoints["train"].handler).items()


def test_function_keeps_the_mark_of_the_worker() -> None:
    app = tandem.App("leased")

    @app.function
    @tandem.worker.lost_after("never")
    def train() -> None: ...

    assert vars(app._endpoints["train"].handler)["_tandem_lost_after"] == "never"
