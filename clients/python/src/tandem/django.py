"""A back end for django.tasks, which came with Django 6. In the settings:

    TASKS = {"default": {"BACKEND": "tandem.django.Backend", "OPTIONS": {"app": "mysite.work.app"}}}

In mysite/work.py, which `tandem start mysite.work:app` runs:

    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "mysite.settings")
    app = tandem.App("mysite", owner="mysite")  # The owner is the name in the site's token.
    tandem.django.setup(app)

The id of a TaskResult is that of its run, so `tandem.Client().cancel(result.id, tree=True)` stops a task. A Client
reaches any run, also by a part of its id. So pass an id from a browser to the task's `get_result` first.
"""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import inspect
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

import django
from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import TaskError
from django.tasks.exceptions import TaskResultDoesNotExist
from django.tasks.signals import task_enqueued
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import autodiscover_modules, import_string

from . import _django_worker, _repeats, _serve
from ._app import App
from ._background import RunOptions
from ._cron import Cron
from ._data import Attempt, Run, Schedule
from ._django_worker import ASYNC, PLAIN, find_task, new_result
from ._errors import NotFound
from ._options import Options

__all__ = ["Backend", "options", "schedule", "setup", "unschedule"]

_OPTIONS = {*Options._fields, *RunOptions.__annotations__} - {"background"}
_DEFAULTS = (*_repeats.WORDS, "requeue_on_drain", "deploy_wait")  # The options of runs that a back end takes.
_STATUS = {"queued": "READY", "running": "RUNNING", "unknown": "RUNNING", "ok": "SUCCESSFUL"}
_ERRORS = {"canceled": "tandem.Canceled", "deadline": "tandem.Timeout", "lost": "tandem.ConnectionLost"}


def setup(app: App) -> None:
    """Lets app run the tasks of Django, and sets up Django unless that has begun.

    Around each job of the app, it closes old and broken database connections, as Django does around a request.
    Workers import the module tasks of each installed app, which may also add functions to app.
    """
    if PLAIN not in app._endpoints:
        _django_worker.add_to(app)
    if not apps.loading:
        django.setup(set_prefix=False)
    if _serve.is_loading and apps.ready:
        autodiscover_modules("tasks")


@dataclasses.dataclass(frozen=True, kw_only=True)
class _Task(Task):
    tandem_options: Mapping[str, Any] = dataclasses.field(default_factory=dict, hash=False)


def options(task: Any = None, /, **given: Any) -> Any:
    """Returns the task with options of Function.options, like `options(ocr, unique="page-7").enqueue(7)`.

    Without a task, it is a decorator: put `@options(retries=3)` above `@task`.
    Other back ends ignore the options.
    """
    if unknown := given.keys() - _OPTIONS:
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}")
    if task is None:
        return functools.partial(options, **given)
    if not isinstance(task, Task):
        raise TypeError(f"tandem.django.options takes a task, so put it above @task, unlike {task!r}")
    fields = {field.name: getattr(task, field.name) for field in dataclasses.fields(Task)}
    merged = _repeats.override(getattr(task, "tandem_options", {}), given)
    return _Task(**fields, tandem_options={**merged, **given})  # None unsets an option.


def schedule(task: Any, name: str, cron: str | Cron, /, *args: Any, **kwargs: Any) -> Schedule:
    """Has the cluster enqueue the task with these arguments at each tick, as Function.schedule does.

    An example is `schedule(digest, f"digest-{user.pk}", "0 9 * * *", user.pk)`. In async code, use sync_to_async.
    """
    function, arguments = _backend_of(task)._prepare(task, args, kwargs)
    added: Schedule = function.schedule(name, cron, *arguments)
    return added


def unschedule(task: Any, name: str) -> bool:
    """Removes the owner's schedule of that name from the task's cluster, and reports whether there was one."""
    function, _ = _backend_of(task)._prepare(task, (), {})
    return bool(function.unschedule(name))


def _backend_of(task: Any) -> Backend:
    if not isinstance(task, Task):
        raise TypeError(f"the first argument must be a task, unlike {task!r}")
    if not isinstance(backend := task.get_backend(), Backend):
        raise ImproperlyConfigured(f"TASKS[{task.backend!r}] has no schedules: they need tandem.django.Backend")
    return backend


class Backend(BaseTaskBackend):
    """Queues each task as a run, whose label is the path of the task.

    The option app is the path of an App, or a dict with such a path for each of the QUEUES.
    A task starts again if a drain or a crash interrupts it, and waits an hour for a machine that can run it.
    The options at_most_once, at_least_once, requeue_on_drain and deploy_wait change that for all its tasks.
    A task that raises tandem.Snooze is READY again, and sends no task_finished.
    A canceled task has the status FAILED, and the error tandem.Canceled.
    """

    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def _function(self, queue: str, name: str) -> Any:
        paths = self.options.get("app")
        path = paths.get(queue) if isinstance(paths, Mapping) else paths
        if not isinstance(path, str):
            want = '"OPTIONS": {"app": "mysite.work.app"}'
            raise ImproperlyConfigured(f"TASKS[{self.alias!r}] names no app for the queue {queue!r}, like {want}")
        app = import_string(path.replace(":", "."))
        if not isinstance(app, App) or name not in app._endpoints:
            raise ImproperlyConfigured(f"{path} must be a tandem.App, and its module must call tandem.django.setup")
        return app._endpoints[name].function

    def _prepare(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, Sequence[Any]]:
        """Returns the function of the app that runs the task, with its options, and its arguments."""
        self.validate_task(task)
        find_task(task.module_path)  # A worker would fail in the same way.
        function = self._function(task.queue_name, ASYNC if inspect.iscoroutinefunction(task.func) else PLAIN)
        at = task.run_after and task.run_after.astimezone()
        function = function.options(label=task.module_path, priority=int(task.priority), at=at)
        function = function.options(**{name: self.options.get(name) for name in _DEFAULTS})
        function = function.options(**getattr(task, "tandem_options", {}))
        using = {name: getattr(task, name) for name in ("priority", "queue_name", "run_after")}
        using["backend"] = self.alias
        return function, (task.module_path, normalize_json(args), normalize_json(kwargs), using)

    def enqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        """Queues the task at once, also inside a transaction. Use transaction.on_commit to wait for that."""
        function, arguments = self._prepare(task, args, kwargs)
        run = function.queue(*arguments)
        result = new_result(task, run.id, TaskResultStatus.READY, args, kwargs, enqueued_at=timezone.now())
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        """Returns what the cluster knows about a task. Its args and kwargs are empty if they were too large to keep."""
        run, function = self._find_run(result_id)
        given: dict[str, Any] = {"task": run.label}
        if run.arguments is not None:
            signature = function.options()._endpoint.signature
            _, given, _ = signature.read_arguments(copy.deepcopy(run.arguments), run.format)
        task = find_task(given["task"]).using(**given.get("using") or {"backend": self.alias})
        attempts: list[Attempt | Run] = [*run.attempts, run]
        begun = [attempt for attempt in attempts if attempt.begun]
        result = new_result(
            task,
            run.id,
            TaskResultStatus(_STATUS.get(run.state, "FAILED")),
            given.get("args") or (),
            given.get("kwargs") or {},
            enqueued_at=_time(run.since),
            started_at=_time(begun[0].begun) if begun else None,
            last_attempted_at=_time(begun[-1].begun) if begun else None,
            finished_at=_time(run.ended),
            worker_ids=[attempt.node for attempt in begun],
            errors=_errors_of(run),
        )
        if run.state == "ok":
            object.__setattr__(result, "_return_value", function.attach(run.id)._result_of(run))
        return result

    def _find_run(self, id: str) -> tuple[Run, Any]:
        """Returns the run of a task, and the function of the app that has it."""
        paths = self.options.get("app")
        for queue in paths if isinstance(paths, Mapping) else ["default"]:
            for name in PLAIN, ASYNC:
                function = self._function(queue, name)
                with contextlib.suppress(NotFound):
                    return function.attach(id).status(), function
        raise TaskResultDoesNotExist(id)


def _time(time: datetime | None) -> Any:
    """Returns time with or without its zone, as the setting USE_TZ says."""
    return timezone.make_naive(time) if time and not settings.USE_TZ else time


def _errors_of(run: Run) -> list[TaskError]:
    """Returns an error for each failed attempt. Only that of the run's end has its class and its traceback."""
    ends = [(_ERRORS.get(attempt.state), attempt.reason) for attempt in run.attempts if attempt.state != "ok"]
    if run.error and "." in run.error.type:
        ends.append((run.error.type, run.error.stack))
    elif run.state not in _STATUS:
        ends.append((_ERRORS.get(run.state), run.reason))
    return [TaskError(exception_class_path=path or "tandem.RemoteError", traceback=text) for path, text in ends]
