"""River: a worker and a client in Go (river/main.go), each a process, on the PostgreSQL of tandem-postgres.

The worker runs two jobs at once, like those of the other systems, and stores each result. It polls each 20 ms, as in
River's own benchmark. The cooldown between fetches limits its rate, so that is the least that River allows, 1 ms. Each
process has up to 16 connections, so that no thread waits for one.

River frees a worker before it has stored the end of its job, and Tandem does not.

river-wide: 100 jobs at once, like tandem_go-wide. The 16 threads that queue the jobs may then limit the rate.
river-wide-batched: a cooldown of 10 ms, for fewer and larger fetches. The better of the two counts for each figure.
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
        cooldown = "10ms" if "batched" in self.options else "1ms"
        self.spawn(["river-rival", "work", url, cooldown, "100" if "wide" in self.options else "2"])
        system.until(lambda: self.ask("to_regclass('river_queue') IS NOT NULL") == "t")
        system.until(lambda: self.ask("count(*) FROM river_queue") == "1")  # The worker has started.
        self.spawn(["river-rival", "queue", url, cooldown], go_client.PORT)

    def ask(self, query: str) -> str:
        assert self.psql.stdin
        assert self.psql.stdout
        print(f"SELECT {query};", file=self.psql.stdin, flush=True)
        return self.psql.stdout.readline().strip()

    def have_ended(self, n: int) -> bool:
        # ORDER BY favors the index. A scan of the table at each poll would count as River's processor time.
        if self.ask("(SELECT id FROM river_job WHERE state = 'available' ORDER BY queue, priority LIMIT 1)"):
            return False
        # River waits up to 250 ms before it stores fewer than 100 ends. That pause says nothing about its rate.
        return int(self.ask("count(*) FROM river_job WHERE state = 'running'")) < 100

    def count_all_successes(self) -> int:
        return int(self.ask("count(*) FROM river_job WHERE state = 'completed'"))
