"""Tandem beside River: tandem-postgres with two workers and a client in Go (tandemgo/main.go).

tandem_go-wide: each worker runs 50 jobs at once.
tandem_go-prefetch, tandem_go-wide-prefetch: the pool asks for prefetch.
"""

import json
import os
from pathlib import Path

import go_client
import on_tandem
import system

GATEWAY = "127.0.0.1:8080"
PROGRAM = os.environ["BIN"] + "/tandem-rival"


class System(go_client.System):
    tandem = on_tandem.System("tandem-postgres", "postgres")

    def start(self) -> None:
        os.environ["TANDEM_GATEWAY"] = GATEWAY
        pool = {"command": [PROGRAM, "work"], "workers": 2, "concurrency": 50 if "wide" in self.options else 1}
        if "prefetch" in self.options:
            pool["prefetch"] = True
        Path("pools.yaml").write_text(json.dumps({"pools": {"py": pool}}))  # The name that has_pools calls.
        self.spawn([on_tandem.TANDEM, "registrar", "start", "--database", self.start_database()], 4222)
        self.spawn([on_tandem.TANDEM, "start", "--config", "pools.yaml", "--http", GATEWAY])
        system.until(self.tandem.has_pools)
        self.spawn([PROGRAM, "queue", f"http://{GATEWAY}/v1/actors/py/echo"], go_client.PORT)

    def have_ended(self, n: int) -> bool:
        return self.tandem.have_ended(n)

    def count_all_successes(self) -> int:
        return self.tandem.count_successes()
