"""Tandem: `tandem server` with an app of typed functions, and the client in clients/python.

Unlike the other systems, a server checks a token, encrypts its connections, and keeps a history on disk.

tandem-hop: the workers are on a node that has joined the server, as for most jobs in a cluster of many machines.
tandem-plain, tandem-plain-hop: a registrar and one or two nodes without any of that, like the other systems.
tandem-kill: a cancel is a kill.
tandem-fork: a cancel is a kill, and workers are forked from a parent that has imported the app.
tandem-disk, tandem-postgres: tandem-plain with a state directory, or with a database in its default settings.
tandem-disk-prefetch: the function asks for prefetch.
"""

import functools
import json
import os
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import on_tandem_app as app
import system
import tandem

TANDEM = os.environ["BIN"] + "/tandem"


def ask_registrar(path: str) -> Any:
    with urllib.request.urlopen(f"http://127.0.0.1:8400/v1/{path}") as answer:
        return json.load(answer)


class System(system.Base):
    def start(self) -> None:
        if self.variant == "fork":
            os.environ["FORK"] = "1"
        if "prefetch" in self.options:
            os.environ["PREFETCH"] = "1"
        pools = {"program": {"command": ["/bin/true"], "protocol": "lines", "workers": 2}}
        Path("pools.yaml").write_text(json.dumps({"pools": pools}))
        workers = ["--config", "pools.yaml", "--app", "on_tandem_app:app"]
        if self.options[0] in ("plain", "disk", "postgres"):
            self.spawn([TANDEM, "registrar", "start", *self.start_store()], 4222)
            gateway = ["--http", os.environ.setdefault("TANDEM_GATEWAY", "127.0.0.1:8080")]
            for flags in [workers, gateway] if self.variant == "plain-hop" else [workers + gateway]:
                self.spawn([TANDEM, "start", *flags])
        elif self.variant == "hop":
            self.spawn([TANDEM, "server", "--advertise", "127.0.0.1"])
            system.until(self.log_in)
            token = subprocess.check_output([TANDEM, "token", "join", "-o", "name"], text=True).strip()
            self.spawn([TANDEM, "join", "127.0.0.1", "--token", token, "--name", "workers", *workers])
        else:
            self.spawn([TANDEM, "server", "--advertise", "127.0.0.1", *workers])
            system.until(self.log_in)
        system.until(self.has_pools)

    def log_in(self) -> bool:
        """Logs this user in, and reports whether the server was ready for that."""
        mint = [TANDEM, "token", "login", "admin", "--scope", "admin", "-o", "name"]
        token = subprocess.run(mint, capture_output=True, text=True, check=False).stdout.strip()
        login = [TANDEM, "login", "127.0.0.1", "--token", token]
        return bool(token) and subprocess.run(login, capture_output=True, check=False).returncode == 0

    def start_store(self) -> list[str]:
        """Returns the flags of the registrar."""
        if self.variant != "postgres":
            return ["--state-dir", "state"] if "disk" in self.options else []
        as_user = "unshare --user --map-user=1 --map-group=1"  # PostgreSQL does not run as root.
        subprocess.run(f"{as_user} initdb --no-sync --auth trust --username bench database".split(), check=True)
        self.spawn(f"{as_user} postgres -D database -h 127.0.0.1 -k {os.getcwd()}", 5432)
        system.until(lambda: subprocess.run(["pg_isready", "--quiet", "--host", "127.0.0.1"]).returncode == 0)
        return ["--database", "postgres://bench@127.0.0.1/postgres?sslmode=disable"]

    def has_pools(self) -> bool:
        try:
            with tandem.Client(retry=0) as client:  # It would wait for seconds, as the gateway advises.
                client.call("py/echo", {"arg": 0})
        except (tandem.Error, ValueError):  # The latter comes until the cluster has saved its address.
            return False
        return True

    @functools.cached_property
    def client(self) -> tandem.Client:
        return tandem.Client()

    def call(self, function: str, arg: Any) -> Any:
        if function == "echo":
            function = {int: "echo", bytes: "echo_bytes", list: "echo_points"}.get(type(arg), "echo_array")
        return getattr(app, function).remote(arg)

    def flood(self, function: str, seconds: float) -> int:
        if function != "echo":
            return super().flood(function, seconds)
        end = time.monotonic() + seconds
        results = list(app.echo.map(iter(lambda: 0 if time.monotonic() < end else None, None), concurrency=64))
        assert not any(results)
        return len(results)

    def submit(self, function: str, arg: Any) -> Any:
        """Uses the untyped client, because a typed function can start work without waiting only as a run."""
        if function == "program":
            return self.client.submit_exec("program")
        return self.client.submit(f"py/{function}", {"arg": arg})

    def result(self, job: Any) -> Any:
        result = job.result()
        return result.status if isinstance(result, tandem.Completed) else result

    def cancel(self, job: Any) -> None:
        job.cancel("benchmark", kill=self.variant in ("kill", "fork"))

    def enqueue(self) -> None:
        app.echo.queue(0)

    def have_ended(self, n: int) -> bool:
        status = ask_registrar("queues")
        assert status["lasts"]
        return not any(queue["waiting"] or queue["running"] for queue in status["queues"])

    def count_successes(self) -> int:
        count, after = 0, ""
        while True:
            page = ask_registrar(f"runs?state=ok&limit=1000{after}")
            count += len(page["runs"])
            if "next" not in page:
                return count
            after = f"&after={page['next']}"

    def stream(self, n: int) -> Iterator[int]:
        return iter(app.count.stream(n))

    def counter(self) -> Callable[[int], int]:
        return app.Counter.of("one").add.remote

    def command(self, function: str, arg: Any) -> list[str]:
        return [TANDEM, "exec", "program"] if function == "program" else super().command(function, arg)
