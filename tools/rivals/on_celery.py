"""Celery: Redis as the broker and for results, and a prefork worker with two processes.

celery-kill: a cancel sends SIGKILL instead of SIGTERM.
"""

from typing import Any

import celery

import jobs
import system

app = celery.Celery("on_celery", broker="redis://127.0.0.1", backend="redis://127.0.0.1")
app.conf.update(
    task_serializer="pickle",  # For bytes.
    result_serializer="pickle",
    accept_content=["pickle"],
    worker_prefetch_multiplier=64,  # As its docs advise for short tasks.
)
tasks = {f.__name__: app.task(f) for f in (jobs.echo, jobs.program, jobs.pid, jobs.hold)}


class System(system.Base):
    def start(self) -> None:
        # Results come by publish and subscribe, where Redis drops a client that is 32 MB behind.
        no_limit = ["--client-output-buffer-limit", "pubsub 0 0 0"]
        self.spawn(["redis-server", "--bind", "127.0.0.1", "--save", "", *no_limit], 6379)
        self.spawn("env C_FORCE_ROOT=1 celery -A on_celery worker --concurrency 2 --without-mingle --without-gossip")

    def submit(self, function: str, arg: Any) -> Any:
        return tasks[function].delay(arg)

    def result(self, job: Any) -> Any:
        return job.get(timeout=60)

    def cancel(self, job: Any) -> None:
        # Without terminate, a task that runs is not stopped.
        job.revoke(terminate=True, signal="SIGKILL" if self.variant == "kill" else "SIGTERM")
