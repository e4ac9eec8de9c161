"""What a job tells its node about an error of the work that it has called."""

import json
import pickle

import pytest
import tandem.worker

import tandem
from tandem._errors import from_problem


@pytest.mark.parametrize(
    ("error", "want"),
    [
        (from_problem({"status": 502, "code": "link-lost", "interrupted": True}), True),
        (from_problem({"status": 409, "code": "canceled", "interrupted": True}), True),
        (tandem.ConnectionLost("lost the connection"), True),
        (from_problem({"status": 409, "code": "canceled"}), None),
        (from_problem({"status": 409, "code": "key-in-doubt"}), None),
        (from_problem({"status": 500, "code": "failed"}), None),
        (ConnectionError("of another library"), None),
    ],
)
def test_an_error_that_only_passes_on_an_interruption_says_so(error, want):
    for each in error, pickle.loads(pickle.dumps(error)):
        members = json.loads("{" + tandem.worker._failure(None, each)[1:] + "}")
        assert members.get("interrupted") is want


@pytest.mark.parametrize(("error_type", "hint"), [("", ""), ("too_slow", "wait")])
def test_a_timeout_keeps_its_hint_only_if_a_handler_ignores_a_cancel(error_type, hint):
    assert from_problem({"status": 504, "code": "deadline", "error_type": error_type, "hint": "wait"}).hint == hint
