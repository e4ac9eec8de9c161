"""River: a worker and a client in Go (river/main.go), each a process, on the PostgreSQL of tandem-postgres.

The worker runs two jobs at once, like those of the other systems, and stores each result. It polls each 20 ms, as in
River's own benchmark. The cooldown between fetches limits its rate, so that is the least that River allows, 1 ms. Each
process has up to 16 connections, so that no thread waits for one.

River frees a worker before it has stored the end of its job, and Tandem does not.

river-wide: 100 jobs at once, like tandem_go-wide. The 16 threads that queue the jobs may then limit the rate.
"""

import subprocess

import go_client
import system


class System(go_client.System):
    def start(self) -> None:
        url = self.start_database()
        command = ["psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", url]
        self.psql = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        url += "&pool_max_conns=16"
        self.spawn(["river-rival", "work", url, "100" if self.variant == "wide" else "2"])
        system.until(lambda: self.ask("to_regclass('river_queue') IS NOT NULL") == "t")
        system.until(lambda: self.ask("count(*) FROM river_queue") == "1")  # The worker has started.
        self.spawn(["river-rival", "queue", url], go_client.PORT)

    def ask(self, query: str) -> str:
        assert self.psql.stdin
        assert self.psql.stdout
        print(f"SELECT {query};", file=self.psql.stdin, flush=True)
        return self.psql.stdout.readline().strip()

    def have_ended(self, n: int) -> bool:
        return self.ask("EXISTS (SELECT FROM river_job WHERE state IN ('available', 'running'))") == "f"

    def count_all_successes(self) -> int:
        return int(self.ask("count(*) FROM river_job WHERE state = 'completed'"))
