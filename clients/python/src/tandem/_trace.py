"""Joins the span and the baggage that the application has made active with OpenTelemetry.

Nothing here imports that package. A program that has not imported it has no span.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from urllib.parse import quote, unquote

from ._parent import Parent, _handler_job
from ._route import Headers

# The limits of W3C Baggage. A gateway ignores all of a larger header.
MAX_BAGGAGE = 8192
MAX_MEMBERS = 64


def join(parent: Parent, headers: Headers) -> Parent:
    """Returns parent with the active span in place of its own, and with the active baggage added to its own.

    headers are those of the client. A traceparent among them is more specific than the span. The span and the baggage
    that the worker has made active do not count: parent has them, unless the work is not to inherit them.
    """
    if "opentelemetry.context" not in sys.modules:
        return parent
    given = {name.lower(): value for name, value in headers}
    job = _handler_job() or Parent()
    # Another thread may be in the middle of an import.
    get_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    get_baggage = getattr(sys.modules.get("opentelemetry.baggage"), "get_all", None)
    if get_span and "traceparent" not in given and (span := get_span().get_span_context()).is_valid:
        traceparent = f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
        if traceparent != job.traceparent:
            tracestate = span.trace_state and span.trace_state.to_header()
            parent = parent._replace(traceparent=traceparent, tracestate=tracestate)
    of_job = {unquote(member.partition(";")[0]) for member in (job.baggage or "").split(",")}
    if get_baggage and (active := {k: v for k, v in get_baggage().items() if f"{k}={v}" not in of_job}):
        parent = parent._replace(baggage=_merge(parent.baggage or "", active, given.get("baggage", "")))
    return parent


def headers_of(parent: Parent, headers: Headers) -> dict[str, str]:
    """Returns the trace headers for a request that starts no work, such as a cancel. headers are the client's."""
    return join(parent, headers)._replace(id=None).headers()


def _merge(inherited: str, active: Mapping[str, object], given: str) -> str:
    """Returns the header for all three. A later member replaces one with its key, and the longest may be left out."""
    added = [f"{_escape(key)}={_escape(value)}" for key, value in active.items()]
    members = {m.partition("=")[0].strip(): m.strip() for m in (*inherited.split(","), *added, *given.split(","))}
    kept = sorted(filter(None, members.values()), key=len)[:MAX_MEMBERS]
    while len(header := ",".join(kept)) > MAX_BAGGAGE:
        kept.pop()
    return header


def _escape(value: object) -> str:
    return quote(str(value), safe="", errors="replace")
