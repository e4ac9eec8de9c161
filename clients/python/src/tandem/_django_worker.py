"""Runs the tasks of Django in the workers of an app."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import sys
import traceback
from collections.abc import Iterator
from typing import Any

from asgiref.sync import sync_to_async
from django import db
from django.apps import apps
from django.conf import settings
from django.tasks import Task, TaskContext, TaskResult, TaskResultStatus
from django.tasks.base import TaskError
from django.tasks.exceptions import InvalidTask
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from ._app import App
from ._handler import after_work, current_job, helper, mismatch

PLAIN, ASYNC = "django_task", "django_async_task"


def add_to(app: App) -> None:
    """Adds a function for each kind of task, since the kind decides how a worker cancels it."""
    app.around(_Connections)
    app._code_folders = _task_folders

    @app.function
    def django_task(task: str, args: Any = (), kwargs: Any = None, using: Any = None) -> Any:
        attempt = _Attempt(task, args, kwargs or {}, using or {})
        attempt.send(task_started)
        try:
            with attempt.noting_failure():
                return attempt.succeed(attempt.call())
        finally:
            attempt.send(task_finished)

    @app.function
    async def django_async_task(task: str, args: Any = (), kwargs: Any = None, using: Any = None) -> Any:
        attempt = _Attempt(task, args, kwargs or {}, using or {})
        await sync_to_async(attempt.send)(task_started)
        try:
            with attempt.noting_failure():
                return attempt.succeed(await attempt.call())
        finally:
            await sync_to_async(attempt.send)(task_finished)

    for name in PLAIN, ASYNC:
        app._endpoints[name].named_by = "task"
        app._endpoints[name].check = functools.partial(_check_task, name == ASYNC)


def _task_folders() -> list[str]:
    """Returns the folders from which find_task may import modules."""
    project = sys.modules.get((settings.SETTINGS_MODULE or "").partition(".")[0])
    own = [config.path for config in apps.get_app_configs() if not config.name.startswith("django.")]
    return [*own, *getattr(project, "__path__", ())]


def _check_task(is_async: bool, task: str, args: Any = (), kwargs: Any = None, using: Any = None) -> None:
    """Raises an error unless this version of the project has the task, and that takes the arguments."""
    found = find_task(task).using(**using or {})
    why = _unbound(found.func, [None] * bool(found.takes_context) + [*args], kwargs or {})
    if inspect.iscoroutinefunction(found.func) and not is_async:
        why = "is async, but was queued as a plain task"
    if why:
        error = TypeError(f"{found.func.__qualname__}() {why}")
        vars(error)["_tandem_type"] = "builtins.TypeError"
        raise error


def _unbound(function: Any, args: Any, kwargs: Any) -> str:
    """Returns why function does not take the arguments, or "". A decorator may change them, so only it counts."""
    try:
        _signature_of(function).bind(*args, **kwargs)
    except TypeError as error:
        return str(error)
    return ""


@functools.lru_cache(1024)
def _signature_of(function: Any) -> inspect.Signature:
    options: dict[str, Any] = {}
    if sys.version_info >= (3, 14):  # It would evaluate annotations, whose names only a type checker may know.
        import annotationlib

        options["annotation_format"] = annotationlib.Format.STRING
    return inspect.signature(function, follow_wrapped=False, **options)


def _is_refused_behind_decorator(error: BaseException, function: Any, args: Any, kwargs: Any) -> bool:
    """Reports whether error is Python's refusal to enter the function that a decorator wraps."""
    inner = inspect.unwrap(function)
    if type(error) is not TypeError or not inspect.isfunction(inner):
        return False
    if any(frame.f_code is inner.__code__ for frame, _ in traceback.walk_tb(error.__traceback__)):
        return False
    return str(error).startswith(f"{inner.__qualname__}() ") and bool(_unbound(inner, args, kwargs))


class _Connections:
    """Closes old database connections around a job. Async code has them in the thread of sync_to_async."""

    def __enter__(self) -> None:
        db.reset_queries()
        db.close_old_connections()

    def __exit__(self, kind: object, *error: object) -> None:
        if current_job().canceled:  # The cancel may have interrupted a query.
            db.connections.close_all()
            return
        with after_work(kind is None):
            db.close_old_connections()

    async def __aenter__(self) -> None:
        await sync_to_async(self.__enter__)()

    async def __aexit__(self, kind: object, *error: object) -> None:
        with after_work(kind is None):
            await sync_to_async(db.close_old_connections)()


class _Attempt:
    """One attempt of a task, with the TaskResult that its context and the signals get."""

    _has_returned = False

    def __init__(self, path: str, args: Any, kwargs: Any, using: Any) -> None:
        job, task = current_job(), find_task(path).using(**using)
        times = dict.fromkeys(("started_at", "last_attempted_at"), timezone.now())
        workers = [""] * (job.attempt - 1) + [job.node]  # Django counts the attempts by this list.
        status = TaskResultStatus.RUNNING
        self._result = new_result(task, job.caller_id, status, args, kwargs, worker_ids=workers, **times)

    def send(self, signal: Any) -> None:
        if self._result.status == TaskResultStatus.READY:  # A task that waits again has not finished.
            return
        with after_work(self._has_returned):
            signal.send(type(self._result.task.get_backend()), task_result=self._result)

    def call(self) -> Any:
        return self._result.task.func(*self._args(), **self._result.kwargs)

    def _args(self) -> list[Any]:
        result = self._result
        return [TaskContext(task_result=result), *result.args] if result.task.takes_context else [*result.args]

    def succeed(self, value: Any) -> Any:
        self._has_returned = True
        with after_work():
            value = normalize_json(value)
        self._end(TaskResultStatus.SUCCESSFUL)
        object.__setattr__(self._result, "_return_value", value)
        return value

    @contextlib.contextmanager
    def noting_failure(self) -> Iterator[None]:
        try:
            yield
        except helper().Snooze:
            self._result = dataclasses.replace(self._result, status=TaskResultStatus.READY)
            raise
        except BaseException as error:
            call = self._result.task.func, self._args(), self._result.kwargs
            if current_job()._may_move and _is_refused_behind_decorator(error, *call):
                self._result = dataclasses.replace(self._result, status=TaskResultStatus.READY)
                mismatch(error)
                raise
            path = vars(error)["_tandem_type"] = f"{type(error).__module__}.{type(error).__qualname__}"
            self._end(TaskResultStatus.FAILED, TaskError(exception_class_path=path, traceback=traceback.format_exc()))
            raise

    def _end(self, status: TaskResultStatus, *errors: TaskError) -> None:
        self._result = dataclasses.replace(self._result, status=status, finished_at=timezone.now(), errors=[*errors])


def find_task(path: str) -> Task:
    """Returns the task with that path. A caller chooses the path, so only modules of the project are imported."""
    module = path.rpartition(".")[0]
    packages = [config.name for config in apps.get_app_configs()]
    packages += (settings.SETTINGS_MODULE or "").split(".")[:1]
    is_own = any(name and f"{module}.".startswith(f"{name}.") for name in packages)
    if module.endswith("__main__") or not (is_own or module in sys.modules):
        raise InvalidTask(f"cannot find {path!r}: define it in an installed app, or import it beside the tandem.App")
    if not isinstance(task := import_string(path), Task):
        raise InvalidTask(f"{path} is no task: put @task above its function")
    return task


def new_result(task: Task, id: str, status: TaskResultStatus, args: Any, kwargs: Any, **known: Any) -> TaskResult:
    fields: dict[str, Any] = dict.fromkeys(("enqueued_at", "started_at", "last_attempted_at", "finished_at"))
    fields.update({"errors": [], "worker_ids": [], **known})
    return TaskResult(task=task, id=id, status=status, args=args, kwargs=kwargs, backend=task.backend, **fields)
