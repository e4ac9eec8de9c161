"""Makes the span and the baggage of a job current in OpenTelemetry."""

from __future__ import annotations

import contextlib
import functools
import sys
import threading
from typing import Any

from .job import Job, _wrap


def _join_trace(job: Job) -> None:
    """Makes the span and the baggage of the job current. The program has imported OpenTelemetry."""
    with contextlib.suppress(Exception):  # Tracing must not fail a job.
        from urllib.parse import unquote

        from opentelemetry import baggage, context, trace

        if sdk_span := getattr(sys.modules.get("opentelemetry.sdk.trace"), "Span", None):
            _track_spans(sdk_span)
        joined = context.get_current()
        if job.traceparent:
            trace_id, span_id, flags = (int(part, 16) for part in job.traceparent.split("-")[1:4])
            state = trace.TraceState.from_header([job.tracestate or ""])
            parent = trace.SpanContext(trace_id, span_id, True, trace.TraceFlags(flags), state)
            joined = trace.set_span_in_context(trace.NonRecordingSpan(parent), joined)
        for member in job.baggage.split(",") if job.baggage else ():  # Their own parser takes a plus for a space.
            key, _, value = member.partition(";")[0].partition("=")
            joined = baggage.set_baggage(unquote(key.strip()), unquote(value.strip()), joined)
        context.attach(joined)  # It ends with the job's context variables.


def _leave_trace(job: Job) -> None:
    """Takes the span and the baggage of a job that ends from its threads, which may work for other owners next."""
    for thread in threading.enumerate():
        if getattr(thread, "_tandem_job", None) is job:
            dict.clear(getattr(thread, "_tandem_trace", {}))  # Only the thread itself could detach it.


def _flush_spans() -> None:
    """Exports the spans that have ended. The SDK's exit hook waits for all threads, and a forked worker may lack it."""
    with contextlib.suppress(Exception):  # Most programs have no OpenTelemetry.
        flush = sys.modules["opentelemetry.trace"].get_tracer_provider().force_flush
        thread = threading.Thread(target=flush, name="spans", daemon=True)  # Some versions ignore their timeout.
        thread.start()
        thread.join(0.5)  # A worker has a second to exit by default, also for the program's own cleanup.


def _current_trace() -> Any:
    """Returns the current context of OpenTelemetry, or None."""
    get_current = getattr(sys.modules.get("opentelemetry.context"), "get_current", None)
    return get_current and get_current()


@functools.lru_cache(maxsize=None)
def _track_spans(cls: type) -> None:
    """Names the canceller on the spans that are open when their job is canceled. Later spans are cleanup."""

    def end(job: Job, end: Any, span: Any, /, *args: Any, **kwargs: Any) -> Any:
        if (cancel := job._cancel) and span.is_recording() and (span.start_time or 0) <= cancel[0]:
            _, who, why = cancel
            span.set_attributes(
                {"tandem.cancel.origin": who, "tandem.cancel.canceller": who, "tandem.cancel.reason": why}
            )
        return end(span, *args, **kwargs)

    _wrap(cls, "end", end)
