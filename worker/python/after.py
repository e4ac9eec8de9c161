"""The work for which a run has waited: how it has ended, and its results."""

from __future__ import annotations

import functools
import json
from typing import Any, Callable, NamedTuple

_AFTER_SILENCE = 600  # Seconds. The node gives up on an outage much sooner.


class _Ended(NamedTuple):
    id: str
    state: str  # Like "ok", "error" or "canceled".
    canceller: str = ""
    reason: str = ""


class After(_Ended):
    """How the run, list, batch or tree has ended for which a run has waited.

    The first use of result, results or error asks the node, and blocks meanwhile.
    """

    _url = _token = _problem = ""
    _parse: Callable[[bytes], Any] | None = None  # An app sets it, to give results and errors their types.

    @functools.cached_property
    def result(self) -> Any:
        """The result of the one run, or of the root of the tree. It raises error, if there is one."""
        return self._values("result")[0]

    @functools.cached_property
    def results(self) -> list[Any]:
        """The results of a list in its order, or of a batch or the descendants in a tree, the oldest first.

        It raises error, if there is one.
        """
        return self._values("results")

    @functools.cached_property
    def error(self) -> Exception | None:
        """The error of the first run that has not succeeded, or None."""
        lines = self._lines("error") if self.state != "ok" else []
        return lines[0]["error"] if lines else None

    def _values(self, part: str) -> list[Any]:
        lines = self._lines(part)
        if lines and "error" in lines[-1]:
            raise lines[-1]["error"]
        return [line.get("result") for line in lines]

    def _lines(self, part: str) -> list[Any]:
        """Returns the node's answer without its last line. A line with a problem gets the member error."""
        from http.client import HTTPConnection

        if not self._url:
            raise RuntimeError(f"read the results of earlier work: {self._problem}")
        _, _, host, path = self._url.split("/", 3)
        connection = HTTPConnection(host, timeout=_AFTER_SILENCE)
        reads = "tandem-values" if After._parse else "plain"
        headers = {"Authorization": "Bearer " + self._token, "X-Tandem-Reads": reads}
        try:
            connection.request("GET", f"/{path}?part={part}", headers=headers)
            with connection.getresponse() as answer:
                if answer.status != 200:
                    raise RuntimeError(f"read the results of earlier work: {json.load(answer).get('detail')}")
                lines = [(After._parse or _parse_after)(text) for text in answer]
        finally:
            connection.close()
        if not lines or not lines[-1].get("end"):
            raise ConnectionError("read the results of earlier work: the answer of the node was cut off")
        if "error" in lines[-1]:
            raise lines[-1]["error"]
        return lines[:-1]


def _parse_after(text: bytes) -> Any:
    line = json.loads(text)
    problem = line.get("problem")
    if problem and line.get("end"):
        line["error"] = RuntimeError("; ".join(filter(None, (problem["detail"], problem.get("hint")))))
    elif problem:
        why = problem.get("detail", "")
        line["error"] = RuntimeError(f"the earlier run {line['id']} has ended as {line['state']}: {why}")
    return line


def _after_of(call: dict[str, Any]) -> After:
    after = After._make(call["after"].get(name, "") for name in After._fields)
    after._url, after._token = call.get("after_url", ""), call.get("after_token", "")
    after._problem = call.get("after_problem", "")
    return after
